# Three voters instead of a ring: kubectl apply --kustomize=examples/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [concord.yaml]
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: concord
      spec:
        template:
          spec:
            containers:
              - name: concord
                env:
                  - { name: CONCORD_COPIES, $patch: delete }
                  # A node's name is that of its pod.
                  - { name: CONCORD_VOTERS, value: "concord-0,concord-1,concord-2" }

# A ring of three nodes. README.md creates the image and the secret.

# Gives each pod a name, such as concord-0.concord.default.svc.
apiVersion: v1
kind: Service
metadata:
  name: concord
spec:
  clusterIP: None
  # A pod becomes ready only after it has talked to its peers.
  publishNotReadyAddresses: true
  selector: { app: concord }
  ports: [{ name: concord, port: 8001 }]
---
# For applications. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: concord-clients
spec:
  selector: { app: concord }
  ports: [{ name: concord, port: 8001 }]
---
# Draining machines evicts one pod at a time, and the next when that one is ready again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: concord
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: concord }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: concord
spec:
  serviceName: concord
  replicas: 3
  # A new ring needs an answer from all CONCORD_PEERS, and new voters must all meet once.
  podManagementPolicy: Parallel
  # A rolling update would delete a ready pod while another is not ready. README.md restarts the pods safely.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: concord }
  template:
    metadata:
      labels: { app: concord }
    spec:
      # Kubernetes would add CONCORD_… variables for the services.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # The wait of preStop, and 30 seconds for the node to finish its requests.
      terminationGracePeriodSeconds: 330
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a tainted machine, such as the control plane, counts as empty, and a pod stays Pending.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: concord }
      containers:
        - name: concord
          image: registry.example.org/concord:0.15.0
          args: [serve]
          env:
            - name: CONCORD_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            # Clients are given these addresses, so they must resolve in every namespace.
            - { name: CONCORD_ADDRESS, value: "http://$(CONCORD_ID).concord.$(NAMESPACE).svc:8001" }
            - name: CONCORD_PEERS
              value: http://concord-0.concord.$(NAMESPACE).svc:8001,http://concord-1.concord.$(NAMESPACE).svc:8001,http://concord-2.concord.$(NAMESPACE).svc:8001
            - { name: CONCORD_COPIES, value: "3" }
            - { name: CONCORD_CLUSTER_KEY_FILE, value: /secrets/cluster.key }
            - { name: CONCORD_TOKEN_FILE, value: /secrets/tokens }
            # The Services are reachable only inside the cluster. If its network does not encrypt, replace this with certificates.
            - { name: CONCORD_CLEAR_TEXT, value: "true" }
          ports: [{ name: concord, containerPort: 8001 }]
          # Fails while a new or emptied node copies its share, and while a voter does not count.
          readinessProbe:
            httpGet: { path: /readyz, port: concord }
            periodSeconds: 2
            timeoutSeconds: 5
          # Also answers while the node opens or copies its data.
          livenessProbe:
            httpGet: { path: /livez, port: concord }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            # preStop also runs after a failed probe, and a hung node never answers it.
            terminationGracePeriodSeconds: 10
          lifecycle:
            preStop:
              exec:
                command: [concord, may-stop, --wait=300]
          resources:
            requests: { cpu: 500m, memory: 512Mi }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secrets
          # 0440 in octal.
          secret: { secretName: concord, defaultMode: 288 }
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }

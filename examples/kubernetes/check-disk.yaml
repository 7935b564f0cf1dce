# Succeeds if the disk of a stopped node may be deleted. Set claimName to that node's claim.
apiVersion: v1
kind: Pod
metadata:
  name: check-disk
spec:
  restartPolicy: Never
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: check
      image: registry.example.org/concord:0.15.0
      command: [test, -e, /data/concord-may-delete]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts: [{ name: data, mountPath: /data, readOnly: true }]
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-concord-1 }

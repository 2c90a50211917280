# Restores a backup to the volume of remex-0. Set the image, replace FILE with the name of the backup, and stop all pods
# of the StatefulSet first. See "Restore" in docs/how-to/deploy/kubernetes.md.
#
# For the newest backup of a schedule, replace the first three arguments with one of these lists. Add --at=TIME for
# an earlier moment.
#   backup, restore, /backups             and set claimName at the end to the claim of the schedule
#   backup, restore, "s3://BUCKET/remex"  and remove the volume `backups` and its mount
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  # The StatefulSet uses the claim of this name for its first pod.
  name: data-remex-0
  labels:
    app.kubernetes.io/name: remex
    app.kubernetes.io/instance: remex
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: remex-restore
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: restore
      image: remex:0.7.0
      args: [snapshot, restore, /backups/FILE, --data-dir=/var/lib/remex/data, --name=remex-0]
      envFrom:
        - secretRef:
            name: remex-s3
            optional: true
      resources:
        requests:
          cpu: 100m
          memory: 256Mi
        limits:
          memory: 2Gi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: data
          mountPath: /var/lib/remex
        - name: backups
          mountPath: /backups
          readOnly: true
  volumes:
    - name: data
      persistentVolumeClaim:
        claimName: data-remex-0
    - name: backups
      persistentVolumeClaim:
        claimName: remex-backups

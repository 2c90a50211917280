# Saves a backup every night, for clusters that have neither S3 nor a shared volume for `remex backup schedule`.
# Remex does not notice a failure of this job, so monitor the job. Old backups are not deleted. Copy them to a place
# outside of the Kubernetes cluster.
#
# With users, the job needs the token of a user with the role root. With TLS, it needs the CA. Leave out the lines
# that do not apply:
#
#   kubectl create secret generic remex-backup \
#     --from-file=backup.token --from-literal=REMEX_TOKEN_FILE=/secret/backup.token \
#     --from-file=ca.crt --from-literal=REMEX_CACERT=/secret/ca.crt
#
# A client certificate needs its two files, REMEX_CERT and REMEX_KEY in the same way.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: remex-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 50Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: remex-backup
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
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
            - name: backup
              image: remex:0.7.0
              # In a directory, the file name contains the cluster and the revision.
              args: [snapshot, save, /backups, "--endpoint=remex.$(POD_NAMESPACE).svc:7480", --timeout=10m]
              env:
                - name: POD_NAMESPACE
                  valueFrom:
                    fieldRef:
                      fieldPath: metadata.namespace
              envFrom:
                - secretRef:
                    name: remex-backup
                    optional: true
              resources:
                requests:
                  cpu: 100m
                  memory: 64Mi
                limits:
                  memory: 256Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: backups
                  mountPath: /backups
                - name: secret
                  mountPath: /secret
                  readOnly: true
          volumes:
            - name: secret
              secret:
                secretName: remex-backup
                optional: true
                # Readable for the group fsGroup: 0440.
                defaultMode: 288
            - name: backups
              persistentVolumeClaim:
                claimName: remex-backups

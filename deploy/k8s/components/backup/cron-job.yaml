apiVersion: batch/v1
kind: CronJob
metadata:
  name: watershed-backup
  labels:
    app.kubernetes.io/name: watershed-backup
spec:
  schedule: 17 3 * * *
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A repeated backup continues where it stopped.
      backoffLimit: 3
      template:
        metadata:
          # Not `watershed`: the services, the disruption budget and the network policies select that name.
          labels:
            app.kubernetes.io/name: watershed-backup
        spec:
          restartPolicy: Never
          serviceAccountName: watershed
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: watershed
              args: [backup, $(BACKUP_URL), --keep, "7", --endpoint, "http://watershed:4317"]
              envFrom:
                - secretRef: { name: watershed-backup }
              env:
                - name: WATERSHED_KEY
                  valueFrom:
                    secretKeyRef: { name: watershed-admin, key: key }
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                requests:
                  cpu: 100m
                  memory: 256Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]

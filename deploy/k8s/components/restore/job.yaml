# Both specs are filled in by kustomization.yaml.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-watershed-0
  labels:
    app.kubernetes.io/name: watershed
spec: {}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: watershed-restore
spec:
  # The lake must be emptied before another attempt.
  backoffLimit: 0
  template:
    spec: {}

# Turns the copy of a node's pod into one that restores.
apiVersion: builtin
kind: PatchTransformer
metadata:
  name: restore-command
target: { kind: Job, name: watershed-restore }
patch: |
  - { op: add, path: /spec/template/spec/restartPolicy, value: Never }
  - { op: add, path: /spec/template/spec/volumes/-, value: { name: data, persistentVolumeClaim: { claimName: data-watershed-0 } } }
  - { op: add, path: /spec/template/spec/containers/0/envFrom/0, value: { secretRef: { name: watershed-backup } } }
  - { op: replace, path: /spec/template/spec/containers/0/args, value: [restore, $(BACKUP_URL), --config, /etc/watershed/watershed.toml] }
  - { op: remove, path: /spec/template/spec/containers/0/startupProbe }
  - { op: remove, path: /spec/template/spec/containers/0/readinessProbe }
  - { op: remove, path: /spec/template/spec/containers/0/livenessProbe }
  - { op: remove, path: /spec/template/spec/containers/0/lifecycle }
  - { op: add, path: /spec/template/metadata, value: { labels: { statefulset.kubernetes.io/pod-name: watershed-0 } } }

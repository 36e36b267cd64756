apiVersion: builtin
kind: PatchTransformer
metadata:
  name: restore-from-lake-command
target: { kind: Job, name: watershed-restore }
patch: |
  - { op: test, path: /spec/template/spec/containers/0/envFrom/0/secretRef/name, value: watershed-backup }
  - { op: remove, path: /spec/template/spec/containers/0/envFrom/0 }
  - { op: replace, path: /spec/template/spec/containers/0/args/1, value: --from-lake }

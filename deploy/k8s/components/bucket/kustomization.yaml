# The lake is in the bucket that the Secret `watershed-bucket` names; `install.sh --lake` creates it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network-policy.yaml
patches:
  - target: { kind: StatefulSet, name: watershed }
    patch: |
      - { op: add, path: /spec/template/spec/containers/0/envFrom/0, value: { secretRef: { name: watershed-bucket } } }

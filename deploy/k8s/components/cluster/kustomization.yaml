# Three nodes that know each other: port 4319, names, the secret they share.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network-policy.yaml
patches:
  - path: stateful-set.yaml
  - path: service.yaml

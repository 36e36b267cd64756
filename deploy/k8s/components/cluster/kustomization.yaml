# Nodes that know each other: port 4319, names, the secret they share.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network-policy.yaml
secretGenerator:
  - name: watershed-cluster
    # A public placeholder: see ../../README.md, "Before production".
    literals: [secret=replace-me-this-is-public]
    options:
      # No digest in the name: a new secret must reach all nodes at once, a rolling restart would split them.
      disableNameSuffixHash: true
      labels:
        app.kubernetes.io/name: watershed
patches:
  - path: stateful-set.yaml
  - path: service.yaml

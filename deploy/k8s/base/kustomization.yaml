# One node. Overlays say how many and where; see ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - service-account.yaml
  - services.yaml
  - stateful-set.yaml
  - disruption-budget.yaml
  - network-policy.yaml
configMapGenerator:
  # The name carries a digest of the settings: changed settings restart the pods, one by one.
  - name: watershed
    files: [watershed.toml]
    options:
      labels:
        app.kubernetes.io/name: watershed
secretGenerator:
  # A public placeholder: see ../README.md, "Before production". A new key restarts the pods.
  - name: watershed-admin
    literals: [key=replace-me-this-admin-key-is-public]
    options:
      labels:
        app.kubernetes.io/name: watershed
images:
  - name: watershed
    newTag: 0.1.2

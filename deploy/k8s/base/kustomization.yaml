# One node. Overlays say how many and where; see ../README.md.
# The namespace and the secrets come from ../install.sh: `kubectl delete -k` must not take them, or the volume claims, away.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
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
  # WATERSHED_* variables, for overlays to add to with `behavior: merge`.
  - name: watershed-env
    options:
      labels:
        app.kubernetes.io/name: watershed
images:
  - name: watershed
    newTag: 0.1.5

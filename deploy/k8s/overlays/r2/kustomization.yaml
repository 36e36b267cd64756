# Three nodes; the lake is in Cloudflare R2 and its Data Catalog.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: watershed
resources:
  - ../three-nodes
  - network-policy.yaml
configMapGenerator:
  - name: watershed
    behavior: replace
    files: [watershed.toml]
    options:
      labels:
        app.kubernetes.io/name: watershed
patches:
  - path: stateful-set.yaml

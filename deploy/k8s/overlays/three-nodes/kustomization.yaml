# Three nodes without a lake: events stay on the volumes until the retention deletes them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: watershed
resources:
  - ../../base
configMapGenerator:
  - name: watershed
    behavior: replace
    files: [watershed.toml]
    options:
      labels:
        app.kubernetes.io/name: watershed
components:
  - ../../components/cluster

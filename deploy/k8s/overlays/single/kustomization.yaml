# One node, for trying things and for small loads. It keeps its events, but is unavailable while it restarts.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: watershed
resources:
  - ../../base

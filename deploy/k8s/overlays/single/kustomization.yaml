# One node, for trying things and for small loads. It keeps its events, but is unavailable while it restarts.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: watershed
resources:
  - ../../base
patches:
  # A single node with a full disk is unready but still answers queries, and there is no other pod to ask.
  - patch: |
      apiVersion: v1
      kind: Service
      metadata: { name: watershed }
      spec: { publishNotReadyAddresses: true }

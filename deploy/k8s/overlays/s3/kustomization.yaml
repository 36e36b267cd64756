# Three nodes with their lake in any S3 bucket. The cluster is its own catalog.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: watershed
resources:
  - ../../base
components:
  - ../../components/cluster
  - ../../components/bucket

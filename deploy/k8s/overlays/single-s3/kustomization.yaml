# One node with its lake in a bucket. It can become `s3` in place.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: watershed
resources:
  - ../single
components:
  - ../../components/bucket

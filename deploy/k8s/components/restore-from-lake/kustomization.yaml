# Like `restore`, but takes over the lake of a lost cluster and needs no backup. Remove it when the Job is complete.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components:
  - ../restore
transformers:
  - command.yaml

# The HTTP port from outside: console, OTLP, SQL and /iceberg. Patch in your host name.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - ingress.yaml

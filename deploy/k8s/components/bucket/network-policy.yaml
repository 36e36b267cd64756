# The usual ports of object stores: HTTPS, SeaweedFS and MinIO.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: watershed-bucket
  labels:
    app.kubernetes.io/name: watershed
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: watershed
  policyTypes: [Egress]
  egress:
    - ports:
        - port: 443
        - port: 8333
        - port: 9000

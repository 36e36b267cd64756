# Any pod may connect to the client ports. Egress is limited to DNS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: watershed
  labels:
    app.kubernetes.io/name: watershed
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: watershed
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: 4317
        - port: 4318
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP

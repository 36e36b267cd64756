apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: watershed
  labels:
    app.kubernetes.io/name: watershed
spec:
  # API keys must not travel in the clear.
  tls:
    - secretName: watershed-tls
      hosts: [watershed.example.com]
  rules:
    - host: watershed.example.com
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: watershed
                port: { name: http }

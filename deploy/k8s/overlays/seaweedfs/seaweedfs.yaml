apiVersion: v1
kind: Service
metadata:
  name: seaweedfs
spec:
  selector:
    app.kubernetes.io/name: seaweedfs
  ports:
    - name: s3
      port: 8333
---
# Only the S3 port asks for credentials.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: seaweedfs
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 8333
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: seaweedfs
spec:
  serviceName: seaweedfs
  selector:
    matchLabels:
      app.kubernetes.io/name: seaweedfs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: seaweedfs
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: seaweedfs
          image: chrislusf/seaweedfs:4.18
          command: [weed]
          args:
            - server
            - -dir=/data
            - -ip=127.0.0.1
            - -ip.bind=0.0.0.0
            - -s3
            - -s3.port.iceberg=0
            - -master.volumeSizeLimitMB=256
            - -volume.max=100
          env:
            - name: AWS_ACCESS_KEY_ID
              valueFrom:
                secretKeyRef: { name: watershed-bucket, key: WATERSHED_LAKE_S3_ACCESS_KEY_ID }
            - name: AWS_SECRET_ACCESS_KEY
              valueFrom:
                secretKeyRef: { name: watershed-bucket, key: WATERSHED_LAKE_S3_SECRET_ACCESS_KEY }
          # Creates the bucket unless it exists.
          startupProbe:
            exec:
              command:
                - sh
                - -c
                - |
                  run() { echo "$1" | weed shell -master 127.0.0.1:9333; }
                  case $(run s3.bucket.list) in *watershed*size:*) exit 0 ;; esac
                  run 's3.bucket.create -name watershed'
                  exit 1
            periodSeconds: 3
            timeoutSeconds: 30
            failureThreshold: 60
          readinessProbe:
            tcpSocket: { port: 8333 }
            periodSeconds: 2
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 30Gi

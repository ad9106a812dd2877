# An application that calls createCache() and runs a node in each pod, such as docs/examples/express.
# Replace the image with your own, and adjust the port and the path of the readiness probe. Then:
#   kubectl create secret generic app --from-literal=RINGHOLD_SECRET=$(openssl rand -hex 32) \
#     --from-literal=SESSION_SECRET=$(openssl rand -hex 32)
#   kubectl apply -f cluster/deploy/embedded.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
spec:
  # With three or more pods, the crash of one fails no call.
  replicas: 3
  strategy:
    # Start each new pod before an old one stops, so that the keys always have a node to move to.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: app }
  template:
    metadata:
      labels: { app: app }
    spec:
      # RINGHOLD_STOP_TIMEOUT (20 s by default), plus preStop and the application's own shutdown.
      terminationGracePeriodSeconds: 50
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: app }
      containers:
        - name: app
          # The image must start `node` directly. A shell in between does not pass SIGTERM on.
          image: your-application:1.0.0
          ports:
            - { name: http, containerPort: 3000 }
            - { name: ringhold, containerPort: 7400 }
          envFrom:
            - secretRef: { name: app }
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            # Use the machine as the zone, so that the replicas of a key are on different machines.
            - name: RINGHOLD_ZONE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            # Brackets around the IP address work for both IPv4 and IPv6.
            - { name: RINGHOLD_ADVERTISE, value: "[$(POD_IP)]:7400" }
            - { name: RINGHOLD_JOIN, value: "app-nodes:7400" }
            - { name: RINGHOLD_MEMORY, value: 256mb }
            - { name: RINGHOLD_LOG_LEVEL, value: warn }
            # The address that the example application listens on.
            - { name: HOST, value: "$(POD_IP)" }
          # Keep serving until the Service has stopped sending requests to this pod. Needs Kubernetes 1.30.
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
          resources:
            # RINGHOLD_MEMORY, 320 MiB of overhead for the node, and 320 MiB for the application.
            requests: { cpu: 500m, memory: 896Mi }
            limits: { memory: 896Mi }
          # The application listens after createCache() has waited for its node to join, so this probe paces a
          # rollout. It does not ask the node: an outage of the cache must not take the application out of service.
          readinessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
---
# The nodes find each other through this name. They need it before their pods are ready.
apiVersion: v1
kind: Service
metadata:
  name: app-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: app }
  ports:
    - { name: ringhold, port: 7400, appProtocol: tcp }
---
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  selector: { app: app }
  ports:
    - { name: http, port: 80, targetPort: http, appProtocol: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: app
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: app }

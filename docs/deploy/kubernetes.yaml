# Runs five nodes:
#   ringhold secret new ringhold.secret
#   kubectl create secret generic ringhold --from-file=ringhold.secret
#   kubectl apply -f docs/deploy/kubernetes.yaml
# Clients connect to ringhold://ringhold:7400.
apiVersion: v1
kind: Service
metadata:
  name: ringhold
spec:
  clusterIP: None
  # Pods become ready only after they have found each other, so DNS must list them before that.
  publishNotReadyAddresses: true
  selector: { app: ringhold }
  ports:
    - { name: ringhold, port: 7400 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringhold
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: ringhold }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringhold
spec:
  serviceName: ringhold
  replicas: 5
  # Start all pods at once, because they bootstrap the cluster together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: ringhold }
  template:
    metadata:
      labels: { app: ringhold }
    spec:
      # Time to hand 1 GB of entries to the other nodes (RINGHOLD_STOP_TIMEOUT), if they cannot spare this one.
      terminationGracePeriodSeconds: 130
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: ringhold }
      containers:
        - name: node
          image: ringhold
          ports:
            - { name: ringhold, containerPort: 7400 }
          env:
            # A pod that restarts under the same name keeps its place in the ring, even with a new IP address.
            - name: RINGHOLD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            # Use the machine as the zone, so that the replicas of a key are on different machines.
            - name: RINGHOLD_ZONE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: RINGHOLD_ADVERTISE, value: "$(POD_IP):7400" }
            - { name: RINGHOLD_JOIN, value: "ringhold:7400" }
            - { name: RINGHOLD_SECRET_FILE, value: /etc/ringhold/ringhold.secret }
            - { name: RINGHOLD_MEMORY, value: 1gb }
            - { name: RINGHOLD_STOP_TIMEOUT, value: 2m }
          resources:
            requests: { cpu: "1", memory: 1216Mi }
            limits: { memory: 1216Mi }
          readinessProbe:
            httpGet: { path: /readyz, port: ringhold }
            periodSeconds: 2
          livenessProbe:
            httpGet: { path: /healthz, port: ringhold }
            failureThreshold: 6
          volumeMounts:
            - { name: secret, mountPath: /etc/ringhold, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: ringhold }

{{- $name := include "ringhold.name" . }}
{{- $repository := required "Set image.repository to the repository of your Ringhold image" .Values.image.repository }}
{{- $memory := printf "%dMi" (add .Values.memoryMiB 320) }}
{{- $env := .Values.env | default dict }}
{{- include "ringhold.checkEnv" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  labels: {{ include "ringhold.selector" . }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ int .Values.nodes }}
  # Start all pods at once, because they bootstrap the cluster together. Updates still replace one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "ringhold.selector" . }}
  template:
    metadata:
      labels: {{ include "ringhold.selector" . }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      terminationGracePeriodSeconds: {{ add .Values.stopTimeoutSeconds 65 }}
      automountServiceAccountToken: false
      # A Service named ringhold would otherwise add variables that start with RINGHOLD_.
      enableServiceLinks: false
      securityContext: {{ toJson .Values.podSecurityContext }}
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "ringhold.selector" . }}
      containers:
        - name: node
          image: "{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion | include "ringhold.text" }}"
          ports:
            - { name: ringhold, containerPort: 7400 }
            {{- if .Values.redis.enabled }}
            - { name: redis, containerPort: 6379 }
            {{- end }}
          env:
            {{- range include "ringhold.env" . | fromYamlArray }}
            {{- if not (hasKey $env .name) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
            {{- range $variable, $value := $env }}
            - { name: {{ quote $variable }}, value: {{ include "ringhold.text" $value | quote }} }
            {{- end }}
          resources:
            requests: { cpu: {{ quote .Values.cpu }}, memory: {{ $memory }} }
            limits: { memory: {{ $memory }} }
          # Keep serving until the Service has stopped sending new connections to this pod.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          # A node loads its snapshot before it listens.
          startupProbe:
            httpGet: { path: /healthz, port: ringhold }
            periodSeconds: 2
            failureThreshold: 300
          readinessProbe:
            httpGet: { path: {{ if (.Values.readiness).quorum }}"/readyz?quorum=true"{{ else }}/readyz{{ end }}, port: ringhold }
            periodSeconds: 2
          livenessProbe:
            httpGet: { path: /healthz, port: ringhold }
            timeoutSeconds: 5
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secret, mountPath: /etc/ringhold, readOnly: true }
            {{- if .Values.persistence.enabled }}
            - { name: data, mountPath: /data }
            {{- end }}
      volumes:
        - name: secret
          secret: { secretName: {{ include "ringhold.secretName" . | quote }} }
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ include "ringhold.volumeSize" . | quote }} }
  {{- end }}

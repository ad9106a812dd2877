# Clients connect to this name, which leads to the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringhold.name" . | quote }}
  labels: {{ include "ringhold.selector" . }}
spec:
  selector: {{ include "ringhold.selector" . }}
  ports:
    - { name: ringhold, port: 7400 }
    {{- if .Values.redis.enabled }}
    - { name: redis, port: 6379 }
    {{- end }}
---
# The nodes find each other through this name. They need it before their pods are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringhold.name" . }}-nodes
  labels: {{ include "ringhold.selector" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "ringhold.selector" . }}
  ports:
    - { name: ringhold, port: 7400 }

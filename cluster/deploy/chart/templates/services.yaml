# Clients connect to this name, which leads to the nodes that are ready.
# `appProtocol: tcp` makes a service mesh pass connections through, instead of routing them as HTTP or Redis.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringhold.name" . | quote }}
  labels: {{ include "ringhold.selector" . }}
spec:
  selector: {{ include "ringhold.selector" . }}
  ports:
    - { name: ringhold, port: 7400, appProtocol: tcp }
    {{- if .Values.redis.enabled }}
    - { name: redis, port: 6379, appProtocol: tcp }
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
    - { name: ringhold, port: 7400, appProtocol: tcp }

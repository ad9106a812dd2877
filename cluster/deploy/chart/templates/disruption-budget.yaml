apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "ringhold.name" . | quote }}
  labels: {{ include "ringhold.selector" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "ringhold.selector" . }}

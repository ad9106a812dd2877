{{- if not .Values.existingSecret }}
{{- $name := include "ringhold.name" . }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels: {{ include "ringhold.selector" . }}
data:
  # An upgrade keeps the secret of the installation.
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $installed | quote }}
{{- end }}

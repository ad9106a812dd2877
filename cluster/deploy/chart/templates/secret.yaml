{{- if not .Values.existingSecret }}
{{- $name := include "ringhold.name" . }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels: {{ include "ringhold.selector" . }}
data:
  # `helm upgrade` keeps the secret that was generated at installation.
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $installed | quote }}
{{- end }}

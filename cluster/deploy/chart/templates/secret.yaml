{{- if not .Values.existingSecret }}
{{- $name := include "ringhold.name" . }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $secret := dig "data" "secret" (randAlphaNum 48 | b64enc) $installed }}
{{- /* During a rotation, the first line that is no comment is the active secret. */}}
{{- $active := b64dec $secret | regexFind `(?m)^[ \t]*[^#\s].*` | trim }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels: {{ include "ringhold.selector" . }}
data:
  # `helm upgrade` keeps the secret that was generated at installation.
  secret: {{ quote $secret }}
  # What `ringhold secret password` prints. They cannot join the cluster.
  {{- range list "redis" "monitor" }}
  {{ . }}-password: {{ printf "ringhold %s password\n%s" . $active | sha256sum | b64enc | quote }}
  {{- end }}
{{- end }}

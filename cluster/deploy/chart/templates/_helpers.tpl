{{/*
The name of all objects. A StatefulSet with more than 52 characters cannot create pods, so a longer name ends
in a hash. The name starts with a letter, as the name of a Service must.
*/}}
{{- define "ringhold.name" -}}
{{- $name := .Release.Name | replace "." "-" -}}
{{- if not (regexMatch "^[a-z]" $name) }}{{ $name = print "ringhold-" $name }}{{ end -}}
{{- if gt (len $name) 52 }}{{ $name = print (trunc 43 $name) "-" (sha256sum $name | trunc 8) }}{{ end -}}
{{- $name -}}
{{- end -}}

{{- define "ringhold.secretName" -}}
{{- .Values.existingSecret | default (include "ringhold.name" .) -}}
{{- end -}}

{{- define "ringhold.selector" -}}
{ app.kubernetes.io/name: ringhold, app.kubernetes.io/instance: {{ quote .Release.Name }} }
{{- end -}}

{{/* A value as text. Helm reads numbers as floats, and would print large ones with an exponent. */}}
{{- define "ringhold.text" -}}
{{- kindIs "float64" . | ternary (toJson .) . -}}
{{- end -}}

{{/* Room for two snapshots, a third that is being written, and the journals. */}}
{{- define "ringhold.neededSize" -}}
{{- max 4 (div (add (mul 4 .Values.memoryMiB) 1023) 1024) }}Gi
{{- end -}}

{{/* `helm upgrade` keeps the installed size, because Kubernetes refuses to change it. */}}
{{- define "ringhold.volumeSize" -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ringhold.name" .) -}}
{{- $claim := dig "spec" "volumeClaimTemplates" (list dict) $installed | first -}}
{{- .Values.persistence.size | default (dig "spec" "resources" "requests" "storage" (include "ringhold.neededSize" .) $claim) -}}
{{- end -}}

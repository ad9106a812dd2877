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

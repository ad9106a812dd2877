{{/* The variables that the chart sets, unless the value `env` has them. */}}
{{- define "ringhold.env" -}}
{{- $name := include "ringhold.name" . }}
# A pod that restarts under the same name keeps its place in the ring, even with a new IP address.
- name: RINGHOLD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: POD_IP
  valueFrom: { fieldRef: { fieldPath: status.podIP } }
# Use the machine as the zone, so that the replicas of a key are on different machines.
- name: RINGHOLD_ZONE
  valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
# Brackets around the IP address work for both IPv4 and IPv6.
- { name: RINGHOLD_ADVERTISE, value: "[$(POD_IP)]:7400" }
- { name: RINGHOLD_JOIN, value: "{{ $name }}-nodes:7400" }
- { name: RINGHOLD_SECRET_FILE, value: /etc/ringhold/secret }
- { name: RINGHOLD_MEMORY, value: "{{ int .Values.memoryMiB }}mb" }
- { name: RINGHOLD_STOP_TIMEOUT, value: "{{ int .Values.stopTimeoutSeconds }}s" }
{{- if .Values.redis.enabled }}
- { name: RINGHOLD_REDIS, value: "0.0.0.0:6379" }
{{- if .Values.redis.redirects }}
- { name: RINGHOLD_REDIS_REDIRECTS, value: "true" }
{{- end }}
{{- if .Values.redis.unordered }}
- { name: RINGHOLD_REDIS_UNORDERED, value: "true" }
{{- end }}
{{- end }}
{{- if .Values.persistence.enabled }}
- { name: RINGHOLD_DATA, value: /data/snapshots }
{{- end }}
{{- end -}}

{{/*
Stops an upgrade if the installed StatefulSet lists a variable twice. Kubernetes merges the list by name, so removing
one of the two entries would remove both.
*/}}
{{- define "ringhold.checkEnv" -}}
{{- $name := include "ringhold.name" . }}
{{- $statefulSet := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $names := list }}
{{- range dig "spec" "template" "spec" "containers" list $statefulSet }}
  {{- range eq .name "node" | ternary .env list }}
    {{- $names = append $names .name }}
  {{- end }}
{{- end }}
{{- if ne (len $names) (len (uniq $names)) }}
  {{- $step := printf "kubectl delete statefulset %s --namespace %s --cascade=orphan" $name .Release.Namespace }}
  {{- fail (printf "Kubernetes cannot change the nodes' variables, because an earlier chart listed one twice. Run `%s`, which keeps the pods and volumes, and repeat this upgrade" $step) }}
{{- end }}
{{- end -}}

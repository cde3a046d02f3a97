{{- /* The hooks that move data when `replicas` changes. `lookup` finds nothing in an install, or without a cluster. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "streambus.name" .) }}
{{- $after := int .Values.replicas }}
{{- $before := dig "spec" "replicas" $after $running | int }}
{{- $throttle := list }}
{{- with .Values.scaling.throttle }}{{ $throttle = list "--throttle" . }}{{ end }}
{{- if lt $after $before }}
{{- $leaving := untilStep $after $before 1 | toStrings }}
---
{{ include "streambus.job" (dict "root" $ "name" "drain" "hook" "pre-upgrade" "args" (concat $leaving $throttle)) }}
---
{{ include "streambus.job" (dict "root" $ "name" "unregister" "hook" "post-upgrade" "args" (append $leaving "--wait")) }}
{{- else if and (gt $after $before) .Values.scaling.balance }}
---
{{ include "streambus.job" (dict "root" $ "name" "balance" "hook" "post-upgrade" "args" (concat (list "--wait-for-brokers" $after) $throttle)) }}
{{- end }}

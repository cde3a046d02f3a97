{{- if .Values.monitoring.enabled }}
{{- $labels := merge (include "streambus.labels" . | fromYaml) (default dict .Values.monitoring.labels) -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "streambus.name" . }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{ include "streambus.labels" . }}
  podMetricsEndpoints: # the alerts and the dashboards expect these job names
    {{- range $job, $path := dict "streambus" "/metrics" "kafka" "/metrics/kafka" }}
    - port: http
      path: {{ $path }}
      relabelings:
        - {targetLabel: job, replacement: {{ $job }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
    {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "streambus.name" . }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- include "streambus.rules" (list . "alerts.yml" (printf "pod=~\"%s-[0-9]+\"" (include "streambus.name" .))) | nindent 2 }}
{{- end }}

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
{{- /* Every metric gets the selector of this release's pods, and every alert the labels that identify the release. */}}
{{- $name := include "streambus.name" . }}
{{- $scope := printf "namespace=%q,pod=~\"%s-[0-9]+\"" .Release.Namespace $name }}
{{- $alerts := .Files.Get "alerts.yml" | fromYaml }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $scoped := regexReplaceAll `\b(up|(streambus|kafka)_\w+)\b` .expr (printf "${1}{%s}" $scope) | replace "}{" "," }}
{{- $_ := set . "expr" $scoped }}
{{- $_ := set . "labels" (merge .labels (dict "namespace" $.Release.Namespace "statefulset" $name)) }}
{{- end }}
{{- end }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}

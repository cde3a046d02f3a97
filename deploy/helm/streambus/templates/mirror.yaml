{{- $mirror := default dict .Values.mirror }}{{/* --reuse-values from an older chart has none */}}
{{- if and $mirror.from (not (default dict .Values.restore).enabled) }}
{{- $name := printf "%s-mirror" (include "streambus.name" .) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  template:
    metadata: {{- include "streambus.jobPodMetadata" (list . "mirror") | nindent 6 }}
    spec:
      {{- include "streambus.pod" . | nindent 6 }}
      containers:
        - name: mirror
          image: {{ include "streambus.image" . }}
          args: {{ concat (list "mirror" (print "--from=" $mirror.from) "--quotas" "--http=:9647") (default list $mirror.args) | toJson }}
          env: {{- include "streambus.clientEnv" . | nindent 12 }}
          ports:
            - {name: http, containerPort: 9647}
          livenessProbe: # /readyz would hold up `helm upgrade --wait` until the first copy is complete
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 10
          resources: {{ default dict $mirror.resources | toJson }}
          {{- include "streambus.containerSecurity" . | nindent 10 }}
          volumeMounts:
            {{- include "streambus.clientMounts" . | nindent 12 }}
            {{- if $mirror.secretName }}
            - {name: source, mountPath: /etc/streambus/source, readOnly: true}
            {{- end }}
      volumes:
        {{- include "streambus.clientVolumes" . | nindent 8 }}
        {{- with $mirror.secretName }}
        - name: source
          secret: {secretName: {{ . }}}
        {{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        {{- with .Values.networkPolicy.from }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - {port: http}
{{- end }}
{{- if .Values.monitoring.enabled }}
{{- $labels := merge (dict "app.kubernetes.io/name" $name) (default dict .Values.monitoring.labels) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  podMetricsEndpoints:
    - port: http
      relabelings: # the alerts expect this job name, and the instance outlives the pods
        - {targetLabel: job, replacement: streambus-mirror}
        - {targetLabel: instance, replacement: {{ $name }}}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- include "streambus.rules" (list . "mirror-alerts.yml" (printf "instance=%q" $name)) | nindent 2 }}
{{- end }}
{{- end }}

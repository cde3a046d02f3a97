{{/*
The name of the objects, and the value of the label that selects the pods. As a dependency the chart shares the release
with others, so it appends its own name or alias. But a running StatefulSet keeps the release's name, because another
one would get new, empty volumes. Kubernetes appends up to 11 characters for labels of at most 63.
*/}}
{{- define "streambus.name" -}}
{{- if .Values.fullnameOverride }}{{ .Values.fullnameOverride }}
{{- else if not (contains "/charts/" .Template.BasePath) }}{{ .Release.Name }}
{{- else if eq (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "serviceName" "") (print .Release.Name "-brokers") }}
{{- .Release.Name }}
{{- else }}{{ trunc (int (sub 51 (len .Chart.Name))) .Release.Name | trimSuffix "-" }}-{{ lower .Chart.Name | replace "_" "-" }}
{{- end }}
{{- end }}

{{/* The labels that select the brokers. A StatefulSet's selector cannot change, so nothing may be added. */}}
{{- define "streambus.labels" -}}
{app.kubernetes.io/name: {{ include "streambus.name" . }}}
{{- end }}

{{- define "streambus.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The DNS domain of the pods, for use in a container's environment. */}}
{{- define "streambus.domain" -}}
{{ include "streambus.name" . }}-brokers.$(POD_NAMESPACE).svc
{{- end }}

{{/* The first three brokers, on a port. They always exist, so scaling changes no pod. Argument: (list $ PORT). */}}
{{- define "streambus.seeds" -}}
{{- $root := first . }}
{{- $port := last . }}
{{- range $i := until 3 }}{{ if $i }},{{ end }}{{ include "streambus.name" $root }}-{{ $i }}.{{ include "streambus.domain" $root }}:{{ $port }}{{ end }}
{{- end }}

{{/* The security protocol of the client listeners. */}}
{{- define "streambus.protocol" -}}
{{ if .Values.users.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* A value of `config` as a setting's text. toJson keeps a large number out of exponent notation. */}}
{{- define "streambus.setting" -}}
{{- if kindIs "slice" . }}{{ range $i, $item := . }}{{ if $i }},{{ end }}{{ include "streambus.setting" $item }}{{ end }}
{{- else if kindIs "string" . }}{{ . }}
{{- else if and (kindIs "float64" .) (ge (float64 .) 9007199254740992.0) }}
{{- fail (printf "config: Helm rounds large numbers, and has read one as %s; put it in quotes" (toJson .)) }}
{{- else }}{{ toJson . }}
{{- end }}
{{- end }}

{{/* What the pods of the brokers and of the jobs share. It meets the restricted Pod Security Standard. */}}
{{- define "streambus.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  {{- if ne (toString .Values.userID) "auto" }}
  {{- $user := .Values.userID | default 10001 | int64 }}{{/* --reuse-values from an older chart has none */}}
  {{- $group := .Values.groupID | default $user | int64 }}
  runAsUser: {{ $user }}
  runAsGroup: {{ $group }}
  fsGroup: {{ $group }}
  {{- else if .Values.groupID }}
  runAsGroup: {{ int64 .Values.groupID }}
  fsGroup: {{ int64 .Values.groupID }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
The annotations that a service mesh needs, as YAML. A proxy accepts connections for a broker that has exited, which
hides the exit from the other brokers, so their port bypasses it. Only a native sidecar outlives a broker's preStop
hook, and lets a job complete.
*/}}
{{- define "streambus.meshAnnotations" -}}
{{- if (default dict .Values.mesh).enabled }}{{/* --reuse-values from an older chart has no new values */}}
traffic.sidecar.istio.io/excludeInboundPorts: "9093"
traffic.sidecar.istio.io/excludeOutboundPorts: "9093"
sidecar.istio.io/nativeSidecar: "true"
config.linkerd.io/skip-inbound-ports: "9093"
config.linkerd.io/skip-outbound-ports: "9093"
config.alpha.linkerd.io/proxy-enable-native-sidecar: "true"
config.beta.linkerd.io/proxy-enable-native-sidecar: "true"
{{- end }}
{{- end }}

{{/* The metadata of a job's pod. Argument: (list $ JOB). */}}
{{- define "streambus.jobPodMetadata" -}}
{{- $root := first . }}
{{- $jobs := default dict $root.Values.jobs }}
{{- $own := dict "app.kubernetes.io/name" (printf "%s-%s" (include "streambus.name" $root) (last .)) -}}
labels: {{- merge $own (default dict $jobs.podLabels) | toYaml | nindent 2 }}
{{- with merge dict (default dict $jobs.podAnnotations) (include "streambus.meshAnnotations" $root | fromYaml) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The source of a volume in which ca.crt is tls.trustBundle. It is empty without one. */}}
{{- define "streambus.trustBundle" -}}
{{- $bundle := default dict .Values.tls.trustBundle }}
{{- $items := list (dict "key" (default "ca.crt" $bundle.key) "path" "ca.crt") | toJson }}
{{- if and $bundle.configMapName $bundle.secretName }}{{ fail "tls.trustBundle takes configMapName or secretName, not both" }}
{{- else if and (or $bundle.configMapName $bundle.secretName) (not .Values.tls.secretName) }}{{ fail "tls.trustBundle needs tls.secretName" }}
{{- else if $bundle.configMapName }}configMap: {name: {{ $bundle.configMapName }}, items: {{ $items }}}
{{- else if $bundle.secretName }}secret: {secretName: {{ $bundle.secretName }}, items: {{ $items }}}
{{- end }}
{{- end }}

{{/* The spec of a broker's PersistentVolumeClaim. */}}
{{- define "streambus.volume" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ . }}
{{- end }}
resources:
  requests: {storage: {{ .Values.storage.size }}}
{{- end }}

{{- define "streambus.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The environment, mounts and volumes with which a command connects to the brokers as the admin. */}}
{{- define "streambus.clientEnv" -}}
- name: POD_NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
- name: STREAMBUS_BOOTSTRAP_SERVERS
  value: {{ include "streambus.seeds" (list . 9092) }}
{{- if .Values.tls.secretName }}
- name: STREAMBUS_TLS_CA
  value: /etc/streambus/tls/ca.crt
{{- end }}
{{- if .Values.users.secretName }}
- name: STREAMBUS_SASL_USER
  value: {{ quote .Values.users.admin }}
- name: STREAMBUS_SASL_PASSWORD_FILE
  value: /etc/streambus/users/admin-password
{{- end }}
{{- end }}

{{- define "streambus.clientMounts" -}}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /etc/streambus/tls, readOnly: true}
{{- end }}
{{- if .Values.users.secretName }}
- {name: users, mountPath: /etc/streambus/users, readOnly: true}
{{- end }}
{{- end }}

{{- define "streambus.clientVolumes" -}}
{{- with .Values.tls.secretName }}
- name: tls
  {{ include "streambus.trustBundle" $ | default (printf "secret: {secretName: %s, items: [{key: ca.crt, path: ca.crt}]}" .) }}
{{- end }}
{{- with .Values.users.secretName }}
- name: users
  secret: {secretName: {{ . }}, items: [{key: admin-password, path: admin-password}]}
{{- end }}
{{- end }}

{{/*
A file of alerts as the spec of a PrometheusRule. Every metric gets a selector, and every alert the labels that identify the
release. Argument: (list $ FILE SELECTOR).
*/}}
{{- define "streambus.rules" -}}
{{- $root := first . }}
{{- $scope := printf "namespace=%q,%s" $root.Release.Namespace (last .) }}
{{- $alerts := $root.Files.Get (index . 1) | fromYaml }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $scoped := regexReplaceAll `\b(up|(streambus|kafka)_\w+)\b` .expr (printf "${1}{%s}" $scope) | replace "}{" "," }}
{{- $_ := set . "expr" $scoped }}
{{- $_ := set . "labels" (merge .labels (dict "namespace" $root.Release.Namespace "statefulset" (include "streambus.name" $root))) }}
{{- end }}
{{- end }}
{{- toYaml $alerts }}
{{- end }}

{{/* A hook that runs one `streambus cluster` command. Argument: (dict "root" $ "name" NAME "hook" HOOK "args" LIST). */}}
{{- define "streambus.job" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "streambus.name" .root }}-{{ .name }}
  annotations:
    helm.sh/hook: {{ .hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2 # the commands resume where they failed
  template:
    metadata: {{- include "streambus.jobPodMetadata" (list .root .name) | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "streambus.pod" .root | nindent 6 }}
      containers:
        - name: {{ .name }}
          image: {{ include "streambus.image" .root }}
          args: {{ concat (list "cluster" .name) .args | toStrings | toJson }}
          env:
            {{- include "streambus.clientEnv" .root | nindent 12 }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 512Mi}
          {{- include "streambus.containerSecurity" . | nindent 10 }}
          volumeMounts:
            {{- include "streambus.clientMounts" .root | nindent 12 }}
      volumes:
        {{- include "streambus.clientVolumes" .root | nindent 8 }}
{{- end }}

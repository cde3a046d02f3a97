{{/* The labels that select the brokers. A StatefulSet's selector cannot change, so nothing may be added. */}}
{{- define "streambus.labels" -}}
{app.kubernetes.io/name: {{ .Release.Name }}}
{{- end }}

{{- define "streambus.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The DNS domain of the pods, for use in a container's environment. */}}
{{- define "streambus.domain" -}}
{{ .Release.Name }}-brokers.$(POD_NAMESPACE).svc
{{- end }}

{{/* The first three brokers, on a port. They always exist, so scaling changes no pod. Argument: (list $ PORT). */}}
{{- define "streambus.seeds" -}}
{{- $root := first . }}
{{- $port := last . }}
{{- range $i := until 3 }}{{ if $i }},{{ end }}{{ $root.Release.Name }}-{{ $i }}.{{ include "streambus.domain" $root }}:{{ $port }}{{ end }}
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

{{- define "streambus.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A hook that runs one `streambus cluster` command. Argument: (dict "root" $ "name" NAME "hook" HOOK "args" LIST). */}}
{{- define "streambus.job" -}}
{{- $v := .root.Values -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .root.Release.Name }}-{{ .name }}
  annotations:
    helm.sh/hook: {{ .hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2 # the commands resume where they failed
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ .root.Release.Name }}-{{ .name }}}
    spec:
      restartPolicy: Never
      {{- include "streambus.pod" .root | nindent 6 }}
      containers:
        - name: {{ .name }}
          image: {{ include "streambus.image" .root }}
          args: {{ concat (list "cluster" .name) .args | toStrings | toJson }}
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: STREAMBUS_BOOTSTRAP_SERVERS
              value: {{ include "streambus.seeds" (list .root 9092) }}
            {{- if $v.tls.secretName }}
            - name: STREAMBUS_TLS_CA
              value: /etc/streambus/tls/ca.crt
            {{- end }}
            {{- if $v.users.secretName }}
            - name: STREAMBUS_SASL_USER
              value: {{ quote $v.users.admin }}
            - name: STREAMBUS_SASL_PASSWORD_FILE
              value: /etc/streambus/users/admin-password
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 512Mi}
          {{- include "streambus.containerSecurity" . | nindent 10 }}
          volumeMounts:
            {{- if $v.tls.secretName }}
            - {name: tls, mountPath: /etc/streambus/tls, readOnly: true}
            {{- end }}
            {{- if $v.users.secretName }}
            - {name: users, mountPath: /etc/streambus/users, readOnly: true}
            {{- end }}
      volumes:
        {{- with $v.tls.secretName }}
        - name: tls
          secret: {secretName: {{ . }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with $v.users.secretName }}
        - name: users
          secret: {secretName: {{ . }}, items: [{key: admin-password, path: admin-password}]}
        {{- end }}
{{- end }}

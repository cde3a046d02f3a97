{{- $name := include "streambus.name" . }}
{{- $v := .Values }}
{{- $protocol := include "streambus.protocol" . }}
{{- $host := printf "$(POD_NAME).%s" (include "streambus.domain" .) }}
{{- $bundle := include "streambus.trustBundle" . }}
{{- if eq (toString $v.enabled) "false" }}
{{- fail "enabled=false works only if the parent chart names it as the condition of this dependency" }}
{{- end }}
{{- if and $v.zones.enabled (not $v.zones.podLabel) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail "zones needs Kubernetes 1.35 or later, which labels each pod with its node's zone; if something else does that here, name the label in zones.podLabel" }}
{{- end }}
{{- if not (or $v.insecure $v.external.insecure (and $v.tls.secretName $v.users.secretName)) }}
{{- fail "the brokers need tls.secretName and users.secretName, as in docs/operations/kubernetes.md; to run without TLS or authentication, set insecure=true" }}
{{- end }}
{{- if not (default dict $v.restore).enabled -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "streambus.labels" . }}
spec:
  replicas: {{ $v.replicas }}
  serviceName: {{ $name }}-brokers
  podManagementPolicy: Parallel # the first three brokers bootstrap the quorum together
  selector:
    matchLabels: {{ include "streambus.labels" . }}
  template:
    metadata:
      labels: {{- merge (include "streambus.labels" . | fromYaml) (default dict $v.podLabels) | toYaml | nindent 8 }}
      annotations:
        {{- merge dict (default dict $v.podAnnotations) (include "streambus.meshAnnotations" . | fromYaml) (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9644") | toYaml | nindent 8 }}
    spec:
      # the wait of the preStop hook, and 90 s to transfer leadership, drain requests and flush
      terminationGracePeriodSeconds: {{ add $v.stopWaitSeconds 90 }}
      {{- include "streambus.pod" . | nindent 6 }}
      {{- with $v.serviceAccountName }}
      serviceAccountName: {{ . }}
      {{- end }}
      {{- with $v.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with $v.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints: # so that a failure affects as few brokers as possible
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "streambus.labels" . }}
        {{- if $v.zones.enabled }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{ include "streambus.labels" . }}
        {{- end }}
      containers:
        - name: broker
          image: {{ include "streambus.image" . }}
          args:
            - broker
            - --insecure # allows listeners without TLS or authentication, such as the one for probes and metrics
            {{- range $key, $value := $v.config }}
            {{- if and (eq $key "super.users") (kindIs "slice" $value) }}{{ $value = join ";" $value }}{{ end }}
            - {{ printf "--set=%s=%s" $key (include "streambus.setting" $value) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: STREAMBUS_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- if $v.zones.enabled }}
            - name: STREAMBUS_BROKER_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ $v.zones.podLabel | default "topology.kubernetes.io/zone" }}']"}}
            {{- end }}
            - name: STREAMBUS_LISTENERS
              value: {{ $protocol }}://:9092,BROKERS://:9093{{ if $v.external.enabled }},EXTERNAL://:9094{{ end }}
            - name: STREAMBUS_ADVERTISED_LISTENERS
              value: {{ $protocol }}://{{ $host }}:9092,BROKERS://{{ $host }}:9093
                {{- if $v.external.enabled }},EXTERNAL://$(POD_NAME).{{ $v.external.domain }}:9094{{ end }}
            - name: STREAMBUS_LISTENER_SECURITY_PROTOCOL_MAP
              value: {{ $protocol }}:{{ $protocol }},BROKERS:{{ if $v.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
                {{- if $v.external.enabled }},EXTERNAL:{{ $protocol }}{{ end }}
            - name: STREAMBUS_INTER_BROKER_LISTENER_NAME
              value: BROKERS
            - name: STREAMBUS_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS # the same for any number of brokers
              value: {{ include "streambus.seeds" (list . 9093) }}
            - name: STREAMBUS_DEFAULT_REPLICATION_FACTOR
              value: "3"
            - name: STREAMBUS_MIN_INSYNC_REPLICAS
              value: "2"
            - name: STREAMBUS_HTTP_LISTENERS
              value: http://:9644
            - name: STREAMBUS_WEB_LISTENERS
              value: http{{ if $v.tls.secretName }}s{{ end }}://:9645
            - name: STREAMBUS_HTTP_HOSTS # the names of the service
              value: {{ $name }},{{ $name }}.$(POD_NAMESPACE),{{ $name }}.$(POD_NAMESPACE).svc,{{ $name }}.$(POD_NAMESPACE).svc.cluster.local
            {{- if $v.tls.secretName }}
            - name: STREAMBUS_TLS_CERT_FILE
              value: /etc/streambus/tls/tls.crt
            - name: STREAMBUS_TLS_KEY_FILE
              value: /etc/streambus/tls/tls.key
            - name: STREAMBUS_TLS_CA_FILE
              value: /etc/streambus/{{ if $bundle }}trust{{ else }}tls{{ end }}/ca.crt
            - name: STREAMBUS_LISTENER_NAME_BROKERS_SSL_CLIENT_AUTH
              value: required
            {{- end }}
            {{- if $v.users.secretName }}
            - name: STREAMBUS_BOOTSTRAP_USER_FILE
              value: /etc/streambus/users/users
            - name: STREAMBUS_SUPER_USERS
              value: {{ printf "User:%s" $v.users.admin | quote }}
            {{- end }}
            {{- with $v.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: brokers, containerPort: 9093}
            {{- if $v.external.enabled }}
            - {name: external, containerPort: 9094}
            {{- end }}
            - {name: http, containerPort: 9644}
            - {name: web, containerPort: 9645}
          lifecycle:
            preStop: # the broker keeps serving until the cluster can spare it
              exec:
                command: [/usr/bin/streambus, cluster, can-stop, --pre-stop, --wait={{ int $v.stopWaitSeconds }}s, --data-dir=/var/lib/streambus]
          readinessProbe: # gates each step of a rolling update
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
          livenessProbe: # passes during recovery, which may take long
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            failureThreshold: 6
          resources: {{- toYaml $v.resources | nindent 12 }}
          {{- include "streambus.containerSecurity" . | nindent 10 }}
            {{- with $v.seccompProfile }}{{/* Sidecars keep the pod's profile, because this one may allow only the broker's calls. */}}
            seccompProfile: {{ toJson . }}
            {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/streambus}
            {{- if $v.tls.secretName }}
            - {name: tls, mountPath: /etc/streambus/tls, readOnly: true}
            {{- end }}
            {{- if $bundle }}
            - {name: trust-bundle, mountPath: /etc/streambus/trust, readOnly: true}
            {{- end }}
            {{- if $v.users.secretName }}
            - {name: users, mountPath: /etc/streambus/users, readOnly: true}
            {{- end }}
            {{- with $v.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- if or $v.tls.secretName $v.users.secretName $v.extraVolumes }}
      volumes:
        {{- with $v.tls.secretName }}
        - name: tls
          secret: {secretName: {{ . }}, defaultMode: 288} # 0440
        {{- end }}
        {{- with $bundle }}
        - name: trust-bundle
          {{ . }}
        {{- end }}
        {{- with $v.users.secretName }}
        - name: users
          secret: {secretName: {{ . }}, defaultMode: 288} # 0440
        {{- end }}
        {{- with $v.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "streambus.volume" . | nindent 8 }}
{{- end }}

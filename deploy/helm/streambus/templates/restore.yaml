{{- /* While `restore` is enabled, this job runs instead of the brokers, and fills the volume that the first will get. */}}
{{- $v := .Values }}
{{- $restore := default dict $v.restore }}
{{- if $restore.enabled }}
{{- $name := include "streambus.name" . }}
{{- $config := default dict $v.config }}
{{- $url := get $config "remote.storage.url" | required "restore needs remote.storage.url in config" }}
{{- $args := list "restore" $url "--data-dir=/var/lib/streambus" }}
{{- with get $config "remote.storage.credentials" }}{{ $args = append $args (print "--credentials=" .) }}{{ end }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- fail (printf "restore would remove the running StatefulSet %s; restore into a new release" $name) }}
{{- end -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  labels: {{ include "streambus.labels" . }}
  annotations: # it outlives this template
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec: {{- include "streambus.volume" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore-{{ .Release.Revision }} # a job cannot change, so each attempt is another
spec:
  backoffLimit: 0
  template:
    metadata: {{- include "streambus.jobPodMetadata" (list . "restore") | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "streambus.pod" . | nindent 6 }}
      {{- with $v.serviceAccountName }}
      serviceAccountName: {{ . }}
      {{- end }}
      {{- with $v.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: restore
          image: {{ include "streambus.image" . }}
          args: {{ concat $args (default list $restore.args) | toJson }}
          env: {{- default list $v.extraEnv | toYaml | nindent 12 }}
          resources: {{- toYaml $v.resources | nindent 12 }}
          {{- include "streambus.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/streambus}
            {{- with $v.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $name }}-0}
        {{- with $v.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}

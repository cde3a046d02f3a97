{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- $domain := required "external.domain is required: broker N advertises NAME-N.DOMAIN" $external.domain }}
{{- if not (or $external.insecure (and .Values.tls.secretName .Values.users.secretName)) }}
{{- fail "external access needs tls.secretName and users.secretName; on a private network, set external.insecure=true" }}
{{- end }}
{{- range $i := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" (include "streambus.name" $) $i }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  labels: {{ include "streambus.labels" $ }}
  annotations:
    external-dns.alpha.kubernetes.io/hostname: {{ $pod }}.{{ $domain }}
    {{- with $external.annotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true # a broker that waits to be stopped still leads partitions
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  ports:
    - {name: external, port: 9094}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
{{- end }}
{{- end }}

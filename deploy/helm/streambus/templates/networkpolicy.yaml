{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "streambus.name" . }}
  labels: {{ include "streambus.labels" . }}
spec:
  podSelector:
    matchLabels: {{ include "streambus.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - from: # the pods of this namespace; add a namespaceSelector for others
        - podSelector: {}
        {{- with .Values.networkPolicy.from }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - {port: kafka}
        - {port: http}
        - {port: web}
    - from: # brokers only
        - podSelector:
            matchLabels: {{ include "streambus.labels" . }}
      ports:
        - {port: brokers}
    {{- if .Values.external.enabled }}
    - ports:
        - {port: external}
    {{- end }}
{{- end }}

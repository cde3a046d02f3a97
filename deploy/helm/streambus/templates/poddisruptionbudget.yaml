apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "streambus.name" . }}
  labels: {{ include "streambus.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "streambus.labels" . }}

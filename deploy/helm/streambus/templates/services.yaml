apiVersion: v1
kind: Service
metadata:
  name: {{ include "streambus.name" . }}
  labels: {{ include "streambus.labels" . }}
spec: # the bootstrap address; each broker advertises its own
  selector: {{ include "streambus.labels" . }}
  ports:
    - {name: kafka, port: 9092}
    - {name: web, port: 9645} # the console and the schema registry
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "streambus.name" . }}-brokers
  labels: {{ include "streambus.labels" . }}
spec: # a DNS name per broker, published before it is ready, because brokers need a quorum to become ready
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "streambus.labels" . }}
  ports:
    - {name: kafka, port: 9092}
    - {name: brokers, port: 9093}
    - {name: http, port: 9644}

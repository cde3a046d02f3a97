apiVersion: v2
name: streambus
description: A replicated streaming broker for Kafka clients, with queues, a schema registry and a console
type: application
# version is the last one in internal/release/releases.txt. The release workflow makes it the appVersion, the default image tag.
version: 0.10.0
appVersion: latest
kubeVersion: ">=1.28.0-0" # node.id comes from the pod's index label
home: https://github.com/streambus/streambus
keywords: [kafka, streaming, messaging]

apiVersion: v2
name: streambus
description: A replicated streaming broker for Kafka clients, with queues, a schema registry and a console
type: application
# The release workflow replaces both with the release's version, which then is the default image tag.
version: 0.0.0-dev
appVersion: latest
kubeVersion: ">=1.28.0-0" # node.id comes from the pod's index label
home: https://github.com/streambus/streambus
keywords: [kafka, streaming, messaging]

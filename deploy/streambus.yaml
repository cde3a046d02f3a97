# /etc/streambus/streambus.yaml: Kafka's setting names, nested or dotted. `streambus config docs` describes all
# settings, and `streambus config check FILE` validates a file.
listeners: PLAINTEXT://127.0.0.1:9092
http.listeners: http://127.0.0.1:9644
web.listeners: http://127.0.0.1:9645 # the console and the schema registry
num.partitions: 3
log:
  dirs: /var/lib/streambus # the systemd unit overrides this: to move the data, change both (systemctl edit streambus)
  retention.ms: 604800000 # a week
  reserve.bytes: 1073741824 # free space that produce requests may not use

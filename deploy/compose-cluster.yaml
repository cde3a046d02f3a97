# A three-broker cluster on one machine, for trying out failover. Connect to 127.0.0.1:9092, :9192 or :9292 from the
# host, and to streambus-1:19092 and so on from other containers of the project. The console is at
# http://127.0.0.1:9645/console/, and also on :9745 and :9845.
#
#   docker compose -f deploy/compose-cluster.yaml up --detach --wait
#   docker compose -f deploy/compose-cluster.yaml kill streambus-2
name: streambus-cluster
x-broker: &broker
  image: ghcr.io/streambus/streambus:latest
  command: [broker, --insecure]
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 90s
  healthcheck:
    test: [CMD, /usr/bin/streambus, cluster, info, --data-dir, /var/lib/streambus]
    interval: 5s
    start_interval: 1s
    start_period: 1m
x-environment: &environment
  STREAMBUS_LISTENERS: HOST://:9092,CONTAINERS://:19092,BROKERS://:9093
  STREAMBUS_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,CONTAINERS:PLAINTEXT,BROKERS:PLAINTEXT
  STREAMBUS_INTER_BROKER_LISTENER_NAME: BROKERS
  STREAMBUS_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: streambus-1:9093,streambus-2:9093,streambus-3:9093
  STREAMBUS_DEFAULT_REPLICATION_FACTOR: 3
  STREAMBUS_MIN_INSYNC_REPLICAS: 2
  STREAMBUS_HTTP_LISTENERS: http://:9644
  STREAMBUS_WEB_LISTENERS: http://:9645
services:
  streambus-1:
    <<: *broker
    environment:
      <<: *environment
      STREAMBUS_NODE_ID: 1
      STREAMBUS_ADVERTISED_LISTENERS: HOST://127.0.0.1:9092,CONTAINERS://streambus-1:19092,BROKERS://streambus-1:9093
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9645:9645"]
    volumes: ["data-1:/var/lib/streambus"]
  streambus-2:
    <<: *broker
    environment:
      <<: *environment
      STREAMBUS_NODE_ID: 2
      STREAMBUS_ADVERTISED_LISTENERS: HOST://127.0.0.1:9192,CONTAINERS://streambus-2:19092,BROKERS://streambus-2:9093
    ports: ["127.0.0.1:9192:9092", "127.0.0.1:9745:9645"]
    volumes: ["data-2:/var/lib/streambus"]
  streambus-3:
    <<: *broker
    environment:
      <<: *environment
      STREAMBUS_NODE_ID: 3
      STREAMBUS_ADVERTISED_LISTENERS: HOST://127.0.0.1:9292,CONTAINERS://streambus-3:19092,BROKERS://streambus-3:9093
    ports: ["127.0.0.1:9292:9092", "127.0.0.1:9845:9645"]
    volumes: ["data-3:/var/lib/streambus"]
volumes:
  data-1:
  data-2:
  data-3:

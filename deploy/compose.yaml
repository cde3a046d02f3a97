# One broker for development. Connect to 127.0.0.1:9092 from the host, or streambus:19092 from other containers.
# The console is at http://127.0.0.1:9645/console/.
#
#   docker compose -f deploy/compose.yaml up --detach --wait
name: streambus
services:
  streambus:
    image: ghcr.io/streambus/streambus:latest
    build: {context: .., dockerfile: deploy/Dockerfile} # `docker compose build` builds it from this checkout
    command: [broker, --insecure]
    environment:
      STREAMBUS_LISTENERS: HOST://:9092,CONTAINERS://:19092
      STREAMBUS_ADVERTISED_LISTENERS: HOST://127.0.0.1:9092,CONTAINERS://streambus:19092
      STREAMBUS_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,CONTAINERS:PLAINTEXT
      STREAMBUS_HTTP_LISTENERS: http://:9644
      STREAMBUS_WEB_LISTENERS: http://:9645
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9644:9644", "127.0.0.1:9645:9645"]
    volumes: ["data:/var/lib/streambus"]
    healthcheck:
      test: [CMD, /usr/bin/streambus, cluster, info, --data-dir, /var/lib/streambus]
      interval: 5s
      start_interval: 1s
      start_period: 1m
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 30s
volumes:
  data:

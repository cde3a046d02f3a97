# Both Compose files serve the host and their containers, and the cluster survives the loss of a broker.
. ./lib.sh
. ./podman.sh
serve_api
# Podman runs healthchecks with systemd's timers.
(
  set +ex
  while sleep 1; do podman ps --quiet --filter health=starting | xargs -r -n 1 podman healthcheck run &>/dev/null; done
) &

guide compose
streambus topic create orders
produce orders one
prints '^one$' docker compose -f deploy/compose.yaml exec streambus streambus topic consume orders --from start -e --brokers streambus:19092
docker compose -f deploy/compose.yaml down

guide compose-cluster
streambus topic create orders --partitions 3
produce orders one
prints '^one$' docker compose -f deploy/compose-cluster.yaml exec streambus-3 \
  streambus topic consume orders --from start -e --brokers streambus-1:19092
docker compose -f deploy/compose-cluster.yaml kill streambus-2
produce orders two
holds orders 'one two'

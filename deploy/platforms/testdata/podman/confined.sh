# The broker and its healthchecks work under the seccomp profile, as an arbitrary user, with a read-only root.
. ./lib.sh
. ./podman.sh
podman run --detach --name broker "${confined[@]}" --publish 127.0.0.1:9092:9092 $image broker --insecure
eventually prints 'broker is ready' podman logs broker
prints 'io="io_uring; direct I/O' podman logs broker

podman exec broker sh -ec '
  timeout 60 nc -z localhost 9092
  wget -qO- http://localhost:9644/readyz
  kafka-topics --create --topic orders --bootstrap-server localhost:9092
  loadscript check spike.star'

# Large batches take the paths with direct I/O and zero copy.
head -c 6000000 /dev/urandom | base64 --wrap 500000 >large
streambus topic produce orders <large
streambus topic consume orders --from start --exit-at-end | cmp - large

podman stop --time 60 broker
prints '^0$' podman wait broker

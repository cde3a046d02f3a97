# The install guide's commands start a broker whose volume outlasts the container.
. ./lib.sh
. ./podman.sh
guide docker-run
produce greetings hello
podman rm --force streambus
podman run --detach --publish 127.0.0.1:9092:9092 --volume streambus:/var/lib/streambus $image broker --insecure
holds greetings hello

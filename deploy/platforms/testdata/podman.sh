# Sets up Podman without systemd in the case's namespaces, builds the image, and makes the docker command use Podman.
ip link set lo up
mkdir -p storage /var/lib/containers
mount --bind storage /var/lib/containers
mount -t tmpfs run /run
mount -t tmpfs shm /dev/shm
export CONTAINERS_CONF=$work/containers.conf DOCKER_HOST=unix:///run/podman.sock DOCKER_CONFIG=$work/docker
export NETAVARK_FW=iptables # which .ci/install provides; Debian 13 would use nft
export CONTAINERS_STORAGE_CONF=$work/storage.conf
cat >storage.conf <<END
[storage]
driver = "$([ "$(stat -f -c %T storage)" = overlayfs ] && echo vfs || echo overlay)" # in a container, overlays do not stack
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
END
mkdir docker
echo {} >docker/config.json
cat >containers.conf <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
http_proxy = false # the machine's proxy would get the healthchecks' requests
pids_limit = 0 # a container may have no cgroup controllers to delegate
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc" # crun refuses hybrid cgroups
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
END
cleanup() {
  for container in $(podman ps --all --quiet); do podman logs --tail 20 "$container"; done
  podman rm --all --force --time 0
}

image=ghcr.io/streambus/streambus
podman build --quiet --format docker --layers=false --pull=never --tag $image "$CONTEXT"

docker() {
  if [ "$1" = compose ]; then "$TOOLS/compose/bin/docker-compose" "${@:2}"; else podman "$@"; fi
}

# serve_api provides Docker's API at DOCKER_HOST.
serve_api() {
  podman system service --time 0 "$DOCKER_HOST" &
  eventually test -S /run/podman.sock
}

# streambus is the client outside the containers.
streambus() { "$CONTEXT/out/usr/bin/streambus" "$@"; }

# confined has the strictest options. Its profile is the shipped one, except that a call that it does not allow kills the
# process: a program would often fall back to something slower without a word.
sed 's/"SCMP_ACT_ERRNO"/"SCMP_ACT_KILL_PROCESS"/; /defaultErrnoRet/d' deploy/seccomp.json >strict.json
confined=(--read-only --read-only-tmpfs=false --mount type=tmpfs,destination=/dev/shm,tmpfs-mode=1777 --cap-drop ALL
  --security-opt no-new-privileges --security-opt seccomp=strict.json --user 1000670000:4242)

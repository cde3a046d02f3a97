# The broker works where the kernel or the file system lacks something, and its ready line says so.
. ./lib.sh
. ./podman.sh

# start [OPTION…] starts a broker, and waits until it is ready.
start() {
  podman run --detach --replace --name broker --publish 127.0.0.1:9092:9092 "$@" $image broker --insecure --dev
  eventually prints 'broker is ready' podman logs broker
}

# without CALL prints the path of a profile that refuses a system call.
without() { sed "s/\"$1\"/\"read\"/" deploy/seccomp.json >"without-$1.json" && echo "without-$1.json"; }

start --security-opt "seccomp=$(without io_uring_enter)"
prints 'broker is ready.*io="system calls' podman logs broker

mkdir ramfs
mount -t ramfs -o mode=777 ramfs ramfs
start --volume "$work/ramfs:/var/lib/streambus"
prints 'broker is ready.*durability="the data directory is in memory' podman logs broker
produce orders one
holds orders one

: Without cachestat, a reader that catches up gets data that was prefetched, and not verified ahead.
options=(--security-opt "seccomp=$(without cachestat)" --volume data:/var/lib/streambus)
start "${options[@]}"
head -c 15000000 /dev/urandom | base64 --wrap 1000 >records
streambus topic produce orders <records
podman stop broker
start "${options[@]}"
streambus topic consume orders --from start --exit-at-end | cmp - records

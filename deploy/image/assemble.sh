#!/bin/sh
# Usage: assemble.sh ROOT BUSYBOX BASH
#
# Lays out the image's file system in ROOT, except for the Go programs and the licences. BUSYBOX and BASH are static
# programs for the image's architecture, so they are only copied. Run it as root. The tests start brokers in the result.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
install -D "$2" "$1/bin/busybox"
install -D "$3" "$1/bin/bash"
cd "$1"

for applet in [ awk cat chmod cp cut date df du echo env false grep head hostname id ls mkdir mv netstat ps rm sed seq \
  sleep sort tail tee test touch tr true wc wget which xargs; do
  ln -s busybox "bin/$applet"
done
ln -s bash bin/sh # BusyBox's shell would prefer its own nc
install "$here/nc.sh" bin/nc
install "$here/timeout.sh" bin/timeout
install -D "$here/entrypoint.sh" usr/bin/entrypoint
ln -s /bin/busybox usr/bin/env

# Kafka's images have these under both names, and in these directories.
install -D "$here/kafka-tool.sh" usr/lib/streambus/kafka-tool
mkdir -p opt/kafka/bin opt/bitnami/kafka/bin
for tool in kafka-topics kafka-broker-api-versions kafka-cluster kafka-storage zookeeper-server-start; do
  for path in "usr/bin/$tool" "usr/bin/$tool.sh" "opt/kafka/bin/$tool.sh" "opt/bitnami/kafka/bin/$tool.sh"; do
    ln -s /usr/lib/streambus/kafka-tool "$path"
  done
done

# Testcontainers runs the start scripts of Apache's and Confluent's images, and edits the empty ones first.
install -D "$here/launch.sh" etc/kafka/docker/run
mkdir -p etc/confluent/docker
ln -s /etc/kafka/docker/run etc/confluent/docker/run
ln -s /etc/kafka/docker/run etc/confluent/docker/launch
for script in bash-config configure ensure; do
  echo '#!/bin/sh' >"etc/confluent/docker/$script"
  chmod 755 "etc/confluent/docker/$script"
done

echo 'streambus:x:10001:10001::/var/lib/streambus:/bin/sh' >etc/passwd
echo 'streambus:x:10001:' >etc/group
# A new volume gets the owner and mode of the directory that it covers, and the container may run as any user and group.
# var/lib/kafka, bitnami and kafka are the volumes of Kafka's images.
writable='var/lib/streambus loadscript-results var/lib/kafka bitnami kafka etc/confluent/docker'
mkdir -p $writable var/lib/kafka/data bitnami/kafka tmp
chown -R 10001:10001 $writable
chmod -R a+w $writable
chmod 1777 tmp

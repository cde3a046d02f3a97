#!/bin/sh
# Builds bin/peers and downloads the Apache Kafka jars listed in kafka.xml to bin/peers-kafka, unless KAFKA_JARS is set.
# Without a JDK and Maven, Kafka is skipped: `make benchmark-peers PEERS=nats`.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
(cd "$here" && go build -o "$root/bin/peers" .)
[ -n "${KAFKA_JARS:-}" ] && exit 0
jars=$root/bin/peers-kafka
sum=$(cksum <"$here/kafka.xml")
[ "$(cat "$jars/.made" 2>/dev/null)" = "$sum" ] && exit 0
if ! command -v java >/dev/null || ! command -v mvn >/dev/null; then
	echo "Apache Kafka needs a JDK and Maven (apt-get install default-jdk-headless maven)" >&2
	exit 0
fi
echo "fetching Apache Kafka's jars"
rm -rf "$jars" # another version's jars must not stay on the class path
mvn -q -B --strict-checksums -f "$here/kafka.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$jars"
echo "$sum" >"$jars/.made"

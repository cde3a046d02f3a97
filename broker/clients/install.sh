#!/bin/sh
# Fetches the clients that the tests here run, with the ordinary package managers, into bin/clients. Installed clients are kept.
# A failed fetch is recorded in bin/clients/NAME.why, which the tests report. The script fails only if it cannot run at all.
set -u
here=$(cd "$(dirname "$0")" && pwd)
dest=$(cd "$here/../.." && pwd)/bin/clients
mkdir -p "$dest"

# need COMMAND PACKAGE…: requires a command from Debian packages.
need() {
	command -v "$1" >/dev/null && return
	shift
	echo "installing $*"
	apt-get -qq update >/dev/null 2>&1
	DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "$@" >/dev/null 2>&1
}
need kcat kcat
need javac default-jdk-headless
need mvn maven
need node nodejs
need npm npm
need python3 python3
python3 -c 'import ensurepip' 2>/dev/null || DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends python3-venv >/dev/null 2>&1

# fetch NAME RECIPE-FILE COMMAND…: runs the command in a new bin/clients/NAME, unless this recipe already built it.
fetch() {
	name=$1 recipe=$2
	shift 2
	stamp=$(cksum <"$recipe")
	[ "$(cat "$dest/$name/.made" 2>/dev/null)" = "$stamp" ] && return
	echo "fetching $name"
	rm -rf "${dest:?}/$name" "$dest/$name.why"
	mkdir "$dest/$name"
	if (cd "$dest/$name" && "$@") >"$dest/$name.log" 2>&1; then
		echo "$stamp" >"$dest/$name/.made"
	else
		grep -m1 -iE 'error|not found|no such' "$dest/$name.log" >"$dest/$name.why" || echo "see $name.log" >"$dest/$name.why"
	fi
}
# Maven runs for seconds, and the tests send little data, so optimized code would not repay its compilation.
jars() { MAVEN_OPTS="${MAVEN_OPTS-} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC" mvn -q -B --strict-checksums -f "$1" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$PWD"; }
venv() { python3 -m venv . && CFLAGS="${CFLAGS-} -O0" bin/pip install -q -r "$1"; }
npms() { cp "$here/node/package.json" . && npm install --no-audit --no-fund; }
# Debian's Node.js is too old.
nodejs() {
	if node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)'; then
		ln -s "$(command -v node)" node
	elif command -v micromamba; then
		micromamba create -y -q -p "$PWD/conda" --override-channels -c conda-forge "$(cat "$1")" && ln -s conda/bin/node node
	else
		echo 'Node.js 26 or later was not found: install it, or run .ci/install micromamba'
		return 1
	fi
}
# The low priority lets a concurrent build compile the standard library first, which both would otherwise do.
gomod() { (cd "$here/sarama" && nice -n 19 go build -o "$dest/sarama/sarama" .); }

fetch kafka-3 "$here/java/kafka-3.xml" jars "$here/java/kafka-3.xml"
fetch kafka-4 "$here/java/kafka-4.xml" jars "$here/java/kafka-4.xml"
fetch junit "$here/java/junit.xml" jars "$here/java/junit.xml"
fetch mirror "$here/java/mirror.xml" jars "$here/java/mirror.xml"
fetch avro "$here/java/avro.xml" jars "$here/java/avro.xml"
fetch python "$here/python/requirements.txt" venv "$here/python/requirements.txt"
fetch node "$here/node/package.json" npms
fetch nodejs "$here/node/conda.txt" nodejs "$here/node/conda.txt"
fetch sarama "$here/sarama/go.sum" true
[ -f "$dest/sarama.why" ] || gomod >"$dest/sarama.log" 2>&1 || tail -1 "$dest/sarama.log" >"$dest/sarama.why"
exit 0

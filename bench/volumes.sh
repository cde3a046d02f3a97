#!/bin/sh
# Runs BenchmarkVolumes in each of its cases. `make benchmark-volumes` builds the programs, and passes the benchmark's flags.
set -eu

run() {
	disks=$1 first=$2 second=$3 third=$4
	shift 4
	bin/volume -size 2GiB -limits "$first" -limits "$second" -limits "$third" \
		bin/bench.test -test.run '^$' -test.bench '^BenchmarkVolumes$' -volumes "$disks" "$@"
}

run steady cloud cloud cloud "$@"
run pausing cloud,100ms/6s cloud,100ms/6s cloud,100ms/6s "$@"
run one-slow cloud cloud 125MB/s,3000,10ms "$@"

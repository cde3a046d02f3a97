#!/bin/bash
# Translates the calls of Kafka's scripts that healthchecks and init containers make. It refuses all others.
tool=${0##*/}
tool=${tool%.sh}

refuse() {
  echo "$tool: this image does not support $1; use the streambus command (streambus --help)" >&2
  exit 2
}

case $tool in
  kafka-storage | zookeeper-server-start)
    echo "$tool: nothing to do: the broker formats its data directory itself, and needs no ZooKeeper" >&2
    exit 0
    ;;
  kafka-topics) command=() ;;
  *) command=(cluster info) ;;
esac

arguments=()
while [ $# -gt 0 ]; do
  case $1 in
    --*=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" && continue ;;
    --list | --create | --describe) command=(topic "${1#--}") ;;
    --if-not-exists) arguments+=("$1") ;;
    cluster-id) ;;
    --topic) arguments+=("${2-}") && shift ;;
    --bootstrap-server | --partitions | --replication-factor | --config) arguments+=("$1" "${2-}") && shift ;;
    *) refuse "$1" ;;
  esac
  shift
done
[ ${#command[@]} -gt 0 ] || refuse "a call without --list, --create or --describe"
exec streambus "${command[@]}" "${arguments[@]}"

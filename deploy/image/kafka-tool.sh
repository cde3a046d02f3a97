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

topic= server=() arguments=()
while [ $# -gt 0 ]; do
  case $1 in
    --*=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" && continue ;;
    --list | --create | --describe) command=(topic "${1#--}") ;;
    --if-not-exists) arguments+=("$1") ;;
    cluster-id) ;;
    --topic) topic=${2-} && shift ;;
    --bootstrap-server | -b) shift && server=(--bootstrap-server "$(sed -E 's#[^,]*://##g' <<<"${1-}")") ;;
    --partitions | --replication-factor | --config) arguments+=("$1" "${2-}") && shift ;;
    *) refuse "$1" ;;
  esac
  shift
done
[ ${#command[@]} -gt 0 ] || refuse "a call without --list, --create or --describe"

# Scripts compare the lines of --list with names, and expect --describe without --topic to describe all topics.
if [ "${command[1]}" = list ] || [[ ${command[1]} == describe && -z $topic ]]; then
  table=$(streambus topic list "${server[@]}") || exit
  topic=$(awk -v only="$topic" 'NR > 1 && (only == "" || $1 == only) { print $1 }' <<<"$table")
  [ -n "$topic" ] || exit 0
  [ "${command[1]}" = describe ] || exec echo "$topic"
fi
read -rd "" -a topics <<<"$topic"
exec streambus "${command[@]}" "${server[@]}" "${arguments[@]}" -- "${topics[@]}"

#!/bin/bash
# Adds -z, with which healthchecks test a port, to Debian's build of BusyBox.
for argument; do
  if [[ $argument == -*z* ]]; then
    : <>"/dev/tcp/${*: -2:1}/${*: -1}"
    exit
  fi
done
exec busybox nc "$@"

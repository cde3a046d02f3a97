#!/bin/bash
# Adds -z, with which healthchecks test a port, to Debian's build of BusyBox.
[[ " $*" =~ \ -[a-z]*z ]] || exec busybox nc "$@"
operands=()
while [ $# -gt 0 ]; do
  case $1 in
    -*w) shift ;; # and its number of seconds
    -*) ;;
    *) operands+=("$1") ;;
  esac
  shift
done
: <>"/dev/tcp/${operands[0]}/${operands[1]}"

#!/bin/bash
# BusyBox's timeout would run its own nc and sh, which lack -z and /dev/tcp, unless it gets their paths.
arguments=("$@")
for i in "${!arguments[@]}"; do
  case ${arguments[i]} in
    nc | sh) arguments[i]=/bin/${arguments[i]} && break ;;
  esac
done
exec busybox timeout "${arguments[@]}"

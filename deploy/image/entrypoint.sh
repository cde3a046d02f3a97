#!/bin/sh
# The container's arguments are a subcommand of streambus, or else a program, as in Kafka's images.

# With a read-only root, loadscript's brokers and results go to the volume. A later --out overrides this one.
if [ "${1-} ${2-}" = "loadscript run" ]; then
  [ -w "${TMPDIR:-/tmp}" ] || export TMPDIR=/var/lib/streambus
  if [ ! -w . ] && [ ! -w loadscript-results ]; then
    shift 2
    set -- loadscript run --out "/var/lib/streambus/loadscript-results/$(date +%Y%m%d-%H%M%S)" "$@"
  fi
fi
case "${1-}" in
  /* | sh | bash | sleep | tail | streambus | loadscript | kafka-*) exec "$@" ;;
esac
exec /usr/bin/streambus "$@"

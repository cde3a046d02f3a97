#!/bin/sh
# The container's arguments are a subcommand of streambus, or else a program, as in Kafka's images.
case "${1-}" in
  /* | sh | bash | sleep | tail | streambus | loadscript | kafka-*) exec "$@" ;;
esac
exec /usr/bin/streambus "$@"

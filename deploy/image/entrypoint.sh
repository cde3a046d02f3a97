#!/bin/sh
# The container's arguments are a subcommand of streambus, or else a program, as in Kafka's images.

# With a read-only root, loadscript's brokers and results go to the volume. Podman then has a /tmp, but in memory.
case "${1-} ${2-}" in
  "loadscript run" | "/usr/bin/loadscript run")
    [ -w /etc/confluent/docker ] || # any user can write there, unless the root is read-only
      export TMPDIR=${TMPDIR:-/var/lib/streambus}
    case " $* " in
      *" --out "* | *" --out="* | *" -o"*) ;;
      *) if [ ! -w . ] && [ ! -w loadscript-results ]; then
        out=/var/lib/streambus/loadscript-results/$(date +%Y%m%d-%H%M%S)
        echo "user $(id -u) cannot write to $PWD, so the results go to $out; --rm deletes them unless that volume has a name" >&2
        shift 2
        set -- loadscript run --out "$out" "$@"
      fi ;;
    esac
    ;;
esac
case "${1-}" in
  /* | sh | bash | sleep | tail | streambus | loadscript | kafka-*) exec "$@" ;;
esac
exec /usr/bin/streambus "$@"

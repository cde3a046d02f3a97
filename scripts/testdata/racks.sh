#!/bin/sh
# Runs streambus with broker 4 in the rack of broker 1, and every other broker in a rack of its own. The quorum spreads
# its three votes over the racks, so broker 4 gets none, whichever brokers register first.
for arg; do
	case $arg in
	node.id=4) exec "$REAL_STREAMBUS" "$@" --set broker.rack=rack-1 ;;
	node.id=*) exec "$REAL_STREAMBUS" "$@" --set "broker.rack=rack-${arg#node.id=}" ;;
	esac
done
exec "$REAL_STREAMBUS" "$@"

#!/bin/sh
# progress.sh WHAT COMMAND… runs the command, and prints "WHAT" with the elapsed time every 20 seconds. It is a script
# because, with an empty build cache, even a small Go program takes long to compile.
what=$1
shift
start=$(date +%s)
next=20
while sleep 0.5 && kill -0 $$ 2>/dev/null; do
	elapsed=$(($(date +%s) - start))
	if [ "$elapsed" -ge "$next" ]; then
		printf '     %s, %d:%02d so far\n' "$what" $((elapsed / 60)) $((elapsed % 60))
		next=$((elapsed + 20))
	fi
done >&2 &
exec "$@"

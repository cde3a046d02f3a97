#!/bin/sh
# Usage: manual.sh DIR
#
# Copies the manual into the new directory DIR for a release. Links to files that are not part of it then lead to the repository.
set -eu
mkdir "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
repository=https://github.com/streambus/streambus/blob/$(git rev-parse HEAD 2>/dev/null || echo main) # an exported tree has no commit

{
	ls ./*.md engine/FORMAT.md
	find docs -name '*.md' -o -name '*.png' -o -name '*.svg'
} | tar -c -T - | tar -x -C "$out"

cd "$out"
find . -name '*.md' | while read -r page; do
	grep -oE '\]\([^)#: ]+[)#]' "$page" | sed 's/^..//; s/.$//' | sort -u | while read -r link; do
		[ -e "${page%/*}/$link" ] && continue
		sed -i "s|]($link\([)#]\)|]($repository/$(realpath -m --relative-to=. "${page%/*}/$link")\1|g" "$page"
	done
done

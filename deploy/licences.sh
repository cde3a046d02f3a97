#!/bin/sh
# Prints the licences of all code linked into the programs; they must ship with the binaries.
set -eu
cd "$(dirname "$0")/.."
tags=$(sed -n 's/^TAGS *:= *//p' Makefile)

show() { # NAME FILE
	printf '\n==== %s\n\n' "$1"
	cat "$2"
}

show 'Go' "$(go env GOROOT)/LICENSE"
show 'uPlot' internal/uplot/uPlot.LICENSE
go list -deps -tags "$tags" -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./broker/cmd/... ./loadscript/cmd/... \
	./tools/wiredump ./tools/governor ./tools/preflight |
	sort -u | while read -r module version dir; do
	found=
	for file in "$dir"/LICEN[CS]E* "$dir"/COPYING* "$dir"/NOTICE*; do
		[ -f "$file" ] || continue
		show "$module $version: $(basename "$file")" "$file"
		found=yes
	done
	[ -n "$found" ] || { echo "$module has no licence file" >&2; exit 1; }
done

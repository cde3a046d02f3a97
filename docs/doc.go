// Package docs holds the manual. Its only code is the tests that keep the manual true: they run its shell blocks,
// follow its links, check the source paths that it names, and require a comment of every package.
//
// # Shell blocks
//
// A shell block starts with ```sh at the beginning of a line. All blocks of a page run in order in one shell, with
// errexit and pipefail. The shell has a scratch directory with the built programs in bin/, and its own network
// namespace, so that the ports are those in the text. An HTML comment on the line before a block controls it:
//
//	<!-- test: skip WHY -->                 do not run it
//	<!-- test: platform NAME -->            it needs systemd or Docker, so a case in deploy/platforms runs it by this name
//	<!-- test: background until TEXT -->    run it in the background, and continue when it has printed TEXT
//	<!-- test: stop -->                     first stop the last background block with SIGTERM; it must exit with 0.
//	                                        "stop background until TEXT" combines the two
//	<!-- test: exit 0,99 -->                accept these exit codes instead of 0
//	<!-- test: env NAME=VALUE … -->         set these variables, or add to GOFLAGS; must come last
//	<!-- test: slow … -->                   run it only in `make test-docs`
//	<!-- test: repo … -->                   run it in the repository's root, which `make` needs
//	<!-- test: needs python … -->           run it only if python is installed; likewise node, java and go
//	<!-- test: prints WORD … -->            its output must contain WORD
//
// All but the first three can be combined: <!-- test: slow repo env COUNT=1 -->. A block in another language can be saved
// as a file for later shell blocks:
//
//	<!-- test: save hello.py -->
//
// A table's row that ends with such a comment runs the command that starts its second column.
//
// # Samples of output
//
// A ```text block that follows a shell block, with only blank lines between them, is a sample of that block's standard
// output and standard error in a pipe. Its lines must appear in the real output, in order. The output may have more
// lines. Write … where the sample omits whole words or lines.
//
// The comparison ignores whitespace, line breaks, bars and plural endings. Any number with its unit, timestamp, UUID,
// hexadecimal ID or cluster ID matches any other, so use "prints" where the value matters. If a block accepts several
// exit codes, its sample shows the first, and is compared only after that one. Omit lines that depend on timing.
//
// To see what each block of a page prints:
//
//	GUIDE=quickstart.md go test -tags e2e ./docs -run TestGuides -v
//
// # Figures
//
// A comment after a quoted figure lists its benchmark, unit and value. The tests of tools/benchreport compare that with
// the pooled results. A unit that ends in :max stands for the highest round.
//
//	<!-- from bench/results
//	Failover/event=leader p50-ms 35
//	-->
package docs

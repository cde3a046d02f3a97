// Package scripts embeds the ready-to-run load scripts: `loadscript run scripts/spike.star`, or `loadscript run
// spike.star` outside a checkout. Its tests check each script against the guide's figures and flags, and run a short
// form against a real broker. The plans in testdata are golden files of loadscript/internal/script.
package scripts

import "embed"

// Files are the scripts and what they load.
//
//go:embed *.star lib/*.star
var Files embed.FS

// Package reportstyle embeds the style sheet that loadscript's reports and the benchmark report share.
package reportstyle

import _ "embed"

// CSS is the style sheet, with a light and a dark theme. It loads no other file, so a page can inline it.
//
//go:embed report.css
var CSS string

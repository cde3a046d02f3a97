// Package uplot embeds uPlot 1.6.32 (MIT), which draws the charts of loadscript's reports and of the broker's console.
package uplot

import _ "embed"

var (
	// JS defines the global uPlot.
	//go:embed uPlot.iife.min.js
	JS string
	// CSS is uPlot's style sheet.
	//go:embed uPlot.min.css
	CSS string
	// License must accompany each copy.
	//go:embed uPlot.LICENSE
	License string
)

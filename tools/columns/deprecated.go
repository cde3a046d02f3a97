// Package columns wraps command output to the width of the terminal.
//
// Deprecated: the implementation is now internal to StreamBus. This package keeps the released API working.
package columns

import (
	"io"

	"github.com/streambus/streambus/internal/columns"
)

// Of returns the width of w in columns, or 0 if w is not a terminal.
func Of(w io.Writer) int { return columns.Of(w) }

// Help wraps a command's help text to width columns. A width of 0 means no limit.
func Help(text string, width int) string { return columns.Help(text, width) }

// Tables wraps the last column of each table in text, and the paragraphs between the tables.
func Tables(text string, width int) string { return columns.Tables(text, width) }

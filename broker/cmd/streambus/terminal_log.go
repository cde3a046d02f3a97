package main

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/columns"
)

// terminalLog formats log lines for a terminal, and passes them unchanged to anything else. It is a writer and not a
// slog.Handler, because the brokers of --nodes are processes whose lines arrive as text.
type terminalLog struct{ to io.Writer }

// Write takes one line.
func (t terminalLog) Write(line []byte) (int, error) {
	width := columns.Of(t.to)
	if width == 0 {
		return t.to.Write(line)
	}
	if _, err := io.WriteString(t.to, renderLogLine(string(line), width)); err != nil {
		return 0, err
	}
	return len(line), nil
}

var logfmtLine = regexp.MustCompile(`^(node=\d+ )?time=\S+T(\d\d:\d\d:\d\d)\S* level=(\S+) msg=("(?:[^"\\]|\\.)*"|\S+)(.*)\n$`)

// renderLogLine returns the time, the level and the message. The attributes follow, below the message unless all fit.
func renderLogLine(line string, width int) string {
	m := logfmtLine.FindStringSubmatch(line)
	if m == nil {
		return columns.Lines(line, width)
	}
	node, label, message, attributes := m[1], fmt.Sprintf("%s %-5s ", m[2], m[3]), m[4], m[5]
	if plain, err := strconv.Unquote(message); err == nil {
		message = quotePhrase(plain)
	}
	head := label + node + message
	hang := func(s string) string { return columns.Hang(s, len(label), width) + "\n" }
	switch {
	case attributes == "":
		return hang(head)
	case columns.Width(head+" "+attributes) <= width:
		return hang(head + " " + attributes)
	}
	return hang(head) + hang(strings.Repeat(" ", len(label)-1)+attributes)
}

package columns

import (
	"regexp"
	"slices"
	"strings"
)

var (
	listItem   = regexp.MustCompile(`^ *([*#-]|\d+\.) `)
	twoColumns = regexp.MustCompile(`\S  +[^ #]`)
	sentence   = regexp.MustCompile(`^ *[A-Z][a-z]* .*\.$`)
)

// Help wraps a command's help text; 0 columns means no limit. Paragraphs are refilled, and descriptions of flags and
// commands stay in their column. Examples remain valid shell commands.
func Help(text string, columns int) string {
	heading := ""
	return wrapBlocks(text, columns, func(block []string) (lines []string) {
		indent, last := indentOf(block[0]), block[len(block)-1]
		if indent == 0 {
			heading = last
		}
		switch {
		case indent > 0 && heading == "Examples:":
			for _, l := range block {
				lines = append(lines, example(l, columns)...)
			}
		case slices.ContainsFunc(block, listItem.MatchString):
			for _, l := range block {
				lines = append(lines, Hang(l, max(indentOf(l), len(listItem.FindString(l))), columns))
			}
		case indent > 0 && slices.ContainsFunc(block, twoColumns.MatchString):
			return table(block, columns)
		case indent == 0 || (strings.HasSuffix(last, ".") && !strings.HasSuffix(last, " .")):
			return prefixed(block[0][:indent], strings.Join(block, " "), columns)
		default:
			return block
		}
		return lines
	})
}

// example wraps a line of the examples. A comment moves above its command, which continues after a backslash.
func example(line string, columns int) (lines []string) {
	const continued = ` \`
	indent := line[:indentOf(line)]
	if Width(line) <= columns {
		return []string{line}
	}
	if sentence.MatchString(line) {
		return prefixed(indent, line, columns)
	}
	if command, comment, ok := strings.Cut(line, " # "); ok {
		lines = prefixed(indent+"# ", comment, columns)
		if line = strings.TrimRight(command, " "); line == "" {
			return lines
		}
	}
	for Width(line) > columns {
		at := breakAt(line, columns-len(continued), `"'`)
		if at < 0 {
			break
		}
		lines = append(lines, line[:at]+continued)
		line = indent + "    " + strings.TrimLeft(line[at:], " ")
	}
	return append(lines, line)
}

// prefixed fills lines that each start with prefix.
func prefixed(prefix, text string, columns int) []string {
	lines := fill(text, columns-len(prefix))
	for i := range lines {
		lines[i] = prefix + lines[i]
	}
	return lines
}

package script

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// A Diagnostic is one script error, with the context needed to fix it:
//
//	scripts/spike.star:12:5: produce: unknown parameter "compresion"
//	   12 |     produce(orders, compresion = "lz4"),
//	      |                     ^^^^^^^^^^
//	  did you mean "compression"?
//	  example: produce("orders", compression = "zstd")
type Diagnostic struct {
	Pos     plan.Pos `json:"pos"`
	Width   int      `json:"width"` // characters under the caret
	Message string   `json:"message"`
	Source  string   `json:"source,omitempty"`  // the source line
	Suggest string   `json:"suggest,omitempty"` // suggested correction
	Example string   `json:"example,omitempty"` // correct usage, as code
	Notes   []string `json:"notes,omitempty"`   // "called from spike.star:40:3"
	Flag    bool     `json:"flag,omitempty"`    // caused by a command-line value, not by the script
}

// Errors lists all diagnostics in file and line order.
type Errors []Diagnostic

// Error returns the first diagnostic on one line; Print shows all.
func (e Errors) Error() string {
	if len(e) == 0 {
		return "no error"
	}
	d := e[0]
	msg := fmt.Sprintf("%s: %s", posText(d.Pos), d.Message)
	if len(e) > 1 {
		msg += fmt.Sprintf(" (and %d more)", len(e)-1)
	}
	return msg
}

// ExitCode returns ExitConfig if command-line values caused all the errors, and ExitScript otherwise.
func (e Errors) ExitCode() plan.ExitCode {
	if len(e) > 0 && !slices.ContainsFunc(e, func(d Diagnostic) bool { return !d.Flag }) {
		return plan.ExitConfig
	}
	return plan.ExitScript
}

// maxShown limits the diagnostics that Print shows.
const maxShown = 50

// Print writes up to maxShown diagnostics with source line and caret, followed by the total.
func (e Errors) Print(w io.Writer) {
	for i, d := range e {
		if i == maxShown {
			fmt.Fprintf(w, "\n… and %d more\n", len(e)-maxShown)
			break
		}
		if i > 0 {
			fmt.Fprintln(w)
		}
		io.WriteString(w, d.format(columns.Of(w)))
	}
	if len(e) > 1 {
		fmt.Fprintf(w, "\n%d errors\n", len(e))
	}
}

func posText(p plan.Pos) string {
	switch {
	case p.Line == 0:
		return p.File
	case p.Column == 0:
		return fmt.Sprintf("%s:%d", p.File, p.Line)
	}
	return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Column)
}

// String formats the diagnostic, with a trailing newline.
func (d Diagnostic) String() string { return d.format(0) }

// format fits the diagnostic to a terminal of the given width; 0 means no limit. It wraps the text, but trims the source
// line, which must stay aligned with the caret.
func (d Diagnostic) format(terminal int) string {
	var b strings.Builder
	wrap := func(text string, indent int) {
		for line := range strings.SplitSeq(indentRest(text, strings.Repeat(" ", indent)), "\n") {
			b.WriteString(columns.Hang(line, indent, terminal) + "\n")
		}
	}
	wrap(posText(d.Pos)+": "+d.Message, 2)
	gutter, size := fmt.Sprintf("%5d | ", d.Pos.Line), windowWidth
	if terminal > 0 {
		d.Source = strings.ReplaceAll(d.Source, "\t", " ")
	}
	line, pad, width := d.window(size)
	for terminal > 0 && len(gutter)+columns.Width(line) >= terminal && size > minWindowWidth {
		size--
		line, pad, width = d.window(size)
	}
	if line != "" {
		fmt.Fprintf(&b, "%s%s\n      | %s%s\n", gutter, line, pad, strings.Repeat("^", width))
	}
	if d.Suggest != "" {
		wrap("  did you mean "+d.Suggest+"?", 4)
	}
	if d.Example != "" {
		wrap("  example: "+d.Example, len("  example: "))
	}
	for _, n := range d.Notes {
		b.WriteString(columns.Lines("  "+n, terminal) + "\n")
	}
	return b.String()
}

func indentRest(s, indent string) string { return strings.ReplaceAll(s, "\n", "\n"+indent) }

// A diagnostic shows between minWindowWidth and windowWidth characters of a long source line.
const (
	minWindowWidth = 12
	windowWidth    = 120
)

// window trims a long line around the caret and returns it with the caret's padding. Tabs are kept in both, so the
// caret aligns at any tab width; other control characters become '?'.
func (d Diagnostic) window(size int) (line, pad string, width int) {
	runes := []rune(clean(strings.TrimRight(d.Source, " \t\r")))
	col := d.Pos.Column - 1
	if len(runes) == 0 || col < 0 {
		return "", "", 0
	}
	col = min(col, len(runes))
	width = max(min(d.Width, len(runes)-col), 1)
	from, to := 0, len(runes)
	if len(runes) > size {
		from = max(0, min(col-size/3, len(runes)-size))
		to = from + size
	}
	shownRunes := slices.Clone(runes[from:to])
	if from > 0 {
		shownRunes[0] = '…'
	}
	if to < len(runes) {
		shownRunes[len(shownRunes)-1] = '…'
	}
	width = max(columns.Width(string(shownRunes[col-from:min(col+width, to)-from])), 1)
	for _, r := range shownRunes[:col-from] {
		if r == '\t' {
			pad += "\t"
		} else {
			pad += strings.Repeat(" ", columns.Width(string(r)))
		}
	}
	return string(shownRunes), pad, width
}

func clean(s string) string {
	return strings.Map(func(r rune) rune {
		if r == utf8.RuneError || r < ' ' && r != '\t' || r == 0x7f {
			return '?'
		}
		return r
	}, s)
}

// sorted orders diagnostics by file load order, line and column. It drops duplicates, which a loop produces on every
// iteration.
func (e Errors) sorted(order func(file string) int) Errors {
	out := slices.Clone(e)
	slices.SortStableFunc(out, func(a, b Diagnostic) int {
		if c := order(a.Pos.File) - order(b.Pos.File); c != 0 {
			return c
		}
		if c := a.Pos.Line - b.Pos.Line; c != 0 {
			return c
		}
		if c := a.Pos.Column - b.Pos.Column; c != 0 {
			return c
		}
		return strings.Compare(a.Message, b.Message)
	})
	out = slices.CompactFunc(out, func(a, b Diagnostic) bool { return a.Pos == b.Pos && a.Message == b.Message })
	return out.oncePerFlag()
}

// oncePerFlag keeps one diagnostic per invalid command-line value, however often the script uses it.
func (e Errors) oncePerFlag() Errors {
	var out Errors
	for _, d := range e {
		i := slices.IndexFunc(out, func(o Diagnostic) bool { return o.Flag && d.Flag && o.Message == d.Message })
		if i < 0 {
			out = append(out, d)
		}
	}
	return out
}

// fatalError is a diagnostic that stops the script. It passes through the interpreter as the cause of an EvalError.
type fatalError struct{ d Diagnostic }

func (s *fatalError) Error() string { return s.d.Message }

func asFatal(err error) (*fatalError, bool) {
	var s *fatalError
	ok := errors.As(err, &s)
	return s, ok
}

package compare

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode"

	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/internal/text"
)

// WriteMarkdown writes the comparison as GitHub Flavored Markdown, for a comment on a pull request. Its heading is the
// verdict of Gate. groups must be those passed to Compare.
func WriteMarkdown(w io.Writer, c *Comparison, groups []Group) error {
	var b strings.Builder
	code, reasons := Gate(c, groups)
	word, _ := pageVerdict(code)
	fmt.Fprintf(&b, "## Load test: %s\n\n", word)
	shown := min(len(reasons), shownReasons)
	b.WriteString(markdownList(reasons[:shown]))
	b.WriteString(collapsed(text.Plural(len(reasons)-shown, "more reason"), markdownList(reasons[shown:])))
	for i := range c.Pairs {
		p := &c.Pairs[i]
		fmt.Fprintf(&b, "### %s (A) and %s (B)\n\n", codeSpan(p.A), codeSpan(p.B))
		fmt.Fprintf(&b, "%s Runs that %s.\n\n", p.conclusion(c.Groups[0], c.Groups[i+1]), p.Verdict)
		var notable, within []Row
		for _, r := range p.Rows {
			if r.Verdict == stats.Within {
				within = append(within, r)
			} else {
				notable = append(notable, r)
			}
		}
		b.WriteString(markdownTable(notable))
		b.WriteString(collapsed(text.Plural(len(within), "metric")+" within the margin", markdownTable(within)))
		b.WriteString(collapsed(text.Plural(len(p.Differences), "difference")+" in configuration", markdownList(p.Differences)))
		b.WriteString(markdownList(p.Warnings))
	}
	b.WriteString(c.Margins.note() + "\n")
	_, err := io.WriteString(w, b.String())
	return err
}

// markdownTable returns a table of the rows, the regressions first, or "" if there are none.
func markdownTable(rows []Row) string {
	if len(rows) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("| Scenario | Metric | A median | B median | Change (95% CI) | Result |\n|---|---|--:|--:|--:|---|\n")
	for _, v := range stats.Verdicts {
		for _, r := range rows {
			if r.Verdict != v {
				continue
			}
			result := string(v)
			if v == stats.Worse {
				result = "**" + result + "**"
			}
			if caveat := r.caveat(); caveat != "" {
				result += "; " + caveat
			}
			for _, cell := range []string{codeSpan(r.Scenario), codeSpan(r.Metric), r.median(&r.A), r.median(&r.B), r.estimate(), result} {
				// A pipe ends a cell even inside a code span.
				b.WriteString("| " + strings.ReplaceAll(cell, "|", `\|`) + " ")
			}
			b.WriteString("|\n")
		}
	}
	return b.String() + "\n"
}

// markdownList returns a list of sentences that may quote the user, or "" if there are none.
func markdownList(items []string) string {
	if len(items) == 0 {
		return ""
	}
	var b strings.Builder
	for _, item := range items {
		b.WriteString("* " + sentence(item) + "\n")
	}
	return b.String() + "\n"
}

var (
	// token matches a command in backticks, or a word.
	token = regexp.MustCompile("`[^`]+`\\S*|\\S+")
	// punctuated divides a token into its opening punctuation, its text and its closing punctuation.
	punctuated = regexp.MustCompile(`(?s)^(\(?)(.+?)([),.:;]*)$`)
	// inert matches the words, figures and operators that GitHub leaves alone. It links a commit's hash.
	inert      = regexp.MustCompile(`^("?\pL+('\pL+)?"?|[-+]?\d[\d,.]*(%|[a-zµ]{1,2}|[kM]?/s)?|%|[<>]=?|→)$`)
	commitHash = regexp.MustCompile(`[[:xdigit:]]{7}`)
)

// sentence returns prose in which only the words that could be markup, a mention or a link are code.
func sentence(s string) string {
	words := token.FindAllString(strings.Join(strings.FieldsFunc(s, unicode.IsControl), " "), -1)
	for i, word := range words {
		parts := punctuated.FindStringSubmatch(word)
		open, text, end := parts[1], parts[2], parts[3]
		if inert.MatchString(text) && !commitHash.MatchString(text) {
			continue
		}
		if len(text) > 2 && text[0] == '`' && text[len(text)-1] == '`' {
			text = text[1 : len(text)-1]
		}
		words[i] = open + codeSpan(text) + end
	}
	return strings.Join(words, " ")
}

// collapsed returns a section that opens on a click, or "" if its body is empty.
func collapsed(summary, body string) string {
	if body == "" {
		return ""
	}
	return "<details><summary>" + summary + "</summary>\n\n" + body + "</details>\n\n"
}

// codeSpan quotes text from a script, a path or a results file. Backslash escapes would not be enough, because GitHub
// turns @name and #1 into mentions and links everywhere but in code.
func codeSpan(s string) string {
	s = strings.Join(strings.FieldsFunc(s, unicode.IsControl), " ")
	fence := "`"
	for strings.Contains(s, fence) {
		fence += "`"
	}
	if s == "" || len(fence) > 1 {
		s = " " + s + " "
	}
	return fence + s + fence
}

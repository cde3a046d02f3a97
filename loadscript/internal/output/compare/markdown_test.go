package compare

import (
	"regexp"
	"strings"
	"testing"
)

func markdown(t *testing.T, g []Group) string {
	t.Helper()
	var b strings.Builder
	if err := WriteMarkdown(&b, Compare(g, DefaultMargins), g); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestMarkdownHasTheVerdictOfTheGateAndEveryRow(t *testing.T) {
	for word, g := range map[string][]Group{
		"REGRESSION": groups(10, .01, 1.5, 1), "NO REGRESSION": groups(10, .01, 1, 1), "INCONCLUSIVE": groups(1, .01, 1.5, 1),
	} {
		got, c := markdown(t, g), Compare(g, DefaultMargins)
		_, want := Gate(c, g)
		want = append(want, c.Pairs[0].Warnings...)
		for i := range want {
			want[i] = sentence(want[i])
		}
		want = append(want, "## Load test: "+word+"\n")
		for _, r := range c.Pairs[0].Rows {
			want = append(want, strings.Join([]string{"`" + r.Metric + "`", r.median(&r.A), r.median(&r.B), r.estimate(), string(r.Verdict)}, " | "))
		}
		for _, w := range want {
			if !strings.Contains(strings.ReplaceAll(got, "**", ""), w) {
				t.Errorf("no %q in:\n%s", w, got)
			}
		}
		if open, _, _ := strings.Cut(got, "within the margin</summary>"); strings.Contains(open, "**worse**") != (word == "REGRESSION") {
			t.Errorf("%s: regressions must precede the collapsed rows:\n%s", word, got)
		}
	}
}

func TestMarkdownQuotesTheUsersText(t *testing.T) {
	for text, want := range map[string]string{"": "`  `", "*a*": "`*a*`", "`a``": "``` `a`` ```", "a\r\n\n# b": "`a # b`"} {
		if got := codeSpan(text); got != want {
			t.Errorf("codeSpan(%q) = %q, want %q", text, got, want)
		}
	}
	const text = "a|b` @team\n\n<b>@team"
	g := groups(10, .01, 1.5, 1)
	g[1].Runs[0].Params[0].Value, g[1].Runs[1].Partial, g[1].Dirs[1] = text, true, text
	for i := range g {
		g[i].Label += text
		for _, r := range g[i].Runs {
			r.Scenarios[0].Name = text
		}
	}
	got := markdown(t, g)
	if !strings.Contains(got, "| `` a\\|b` @team <b>@team `` | `produce.latency.p99` |") {
		t.Errorf("the scenario's name is not one cell:\n%s", got)
	}
	for line := range strings.Lines(got) {
		if strings.Contains(spans.ReplaceAllString(line, ""), "@team") {
			t.Errorf("the text is outside a code span: %s", line)
		}
	}
}

// spans matches the code spans whose fences have one or two backticks.
var spans = regexp.MustCompile("`` .*? ``|`[^`]+`")

func TestMarkdownSentencesAreProse(t *testing.T) {
	for text, want := range map[string]string{
		"significant regression of more than 5 %: spike produce.latency.p99": "significant regression of more than 5 %: spike `produce.latency.p99`",
		"too few (2); use `loadscript run --repeat 10`, or --margin":         "too few (2); use `loadscript run --repeat 10`, or `--margin`",
		"@team #1 GH-2 deadbeef :smile: www.example.com <b> *a*\n# b":        "`@team` `#1` `GH-2` `deadbeef` `:smile`: `www.example.com` `<b>` `*a*` `#` b",
	} {
		if got := sentence(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

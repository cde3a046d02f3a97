package docs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// variable lists what differs between two runs of a command, and what replaces it. The order matters.
var variable = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`\s+`), " "},
	{regexp.MustCompile(`[\x{2500}-\x{259f}]+`), " "},                          // rules, bars and sparklines
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[T ][\d:.]+(Z|[+-]\d\d:?\d\d)?`), "0"}, // timestamps
	{regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`), "0"}, // UUIDs
	{regexp.MustCompile(`\b[0-9a-f]{6,}\b`), "0"},                              // hexadecimal IDs
	{regexp.MustCompile(`(< |\B[+-])?\b(\d+[hm])*\d+([.,:]\d+)*( ?([nµum]?s|min|[mhdkMG]|[kKMGT]?i?B)\b)?`), "#"},
	{regexp.MustCompile(`([a-z]{3})s\b`), "$1"}, // 1 record, 2 records
}

var (
	longWord = regexp.MustCompile(`[\w-]{22,}`)
	// A number at the end of a line, and a word on the next that may be its unit.
	wrappedNumber = regexp.MustCompile(`(\d)\n *(([nµm]?s|[kKMG]?i?B)\b)`)
	wordOrSign    = regexp.MustCompile(`[\pL\d_]+|\S`)
)

// normalize returns the words and punctuation of text, separated by single spaces, with # for all that varies.
func normalize(text string) string {
	text = longWord.ReplaceAllStringFunc(text, func(w string) string {
		if len(w) == 22 && w != strings.ToLower(w) && w != strings.ToUpper(w) {
			return "0" // a cluster or topic ID: 16 bytes in base64
		}
		return w
	})
	for _, v := range variable {
		text = v.pattern.ReplaceAllString(text, v.with)
	}
	return strings.Join(wordOrSign.FindAllString(text, -1), " ")
}

// matchSample reports the first line of sample that output lacks. It ignores the line breaks of output, because a
// longer number moves them in wrapped text.
func matchSample(sample, output string) error {
	rest := " " + normalize(output) + " "
	for line := range strings.Lines(wrappedNumber.ReplaceAllString(sample, "$1 $2")) {
		for part := range strings.SplitSeq(line, "…") {
			want := normalize(part)
			if want == "" {
				continue
			}
			_, after, found := strings.Cut(rest, " "+want+" ")
			if !found {
				return fmt.Errorf("this line of the sample is missing from the output, or out of order: %q", strings.TrimSpace(line))
			}
			rest = " " + after
		}
	}
	return nil
}

func TestMatchSample(t *testing.T) {
	for _, c := range []struct {
		sample, output string
		match          bool
	}{
		{"one\nthree", "one\ntwo\nthree\n", true},
		{"one … four\n…\nsix", "one two three four\nfive\nsix", true},
		{"NAME   SIZE\na      74 B", "NAME SIZE\na 1.5 KiB", true},
		{"p99 950 µs, 1 error in 59s (+3%)", "p99 1.2 s, 1,024\n  errors in 1m2.5s (-0.5%)", true},
		{"rate ▁▂█ 900/s", "rate ▁▁▃▇ 1.2k/s", true},
		{"at 2026-01-02T03:04:05.678Z run 0a1b2c3d", "at 2027-11-12T13:14:15+01:00 run deadbeef", true},
		{"cluster MkU3OEVBNTcwNTJENDM2Qk", "cluster -q1Sh_9ISia_zwGINzRvyQ", true},
		{"123e4567-e89b-42d3-a456-426614174000", "ffffffff-0000-4abc-bcde-00000000000a", true},
		{"took 5\n  ms for 2\n  records", "took 1 s for 1 record", true},
		{"without writes: 246 ms", "without writes: < 100 ms", true},
		{"saved-….txt", "saved-7B7ILW-740RWKvtiv9X39A.txt", true},
		{"p99 < 5s", "p99 > 5s", false},
		{"PASS", "FAIL", false},
		{"PASS", "", false},
		{"✓ no_loss", "✗ no_loss", false},
		{"valid", "invalid", false},
		{"p99 1 ms", "p50 1 ms", false},
		{"recovered after 1 s", "recovered after never", false},
		{"two\none", "one\ntwo", false},
		{"one\none", "one", false},
		{"NAME SIZE", "NAME LEADER SIZE", false},
		{"one … four", "one two three", false},
	} {
		if err := matchSample(c.sample, c.output); (err == nil) != c.match {
			t.Errorf("sample %q, output %q: %v, want a match: %v", c.sample, c.output, err, c.match)
		}
	}
}

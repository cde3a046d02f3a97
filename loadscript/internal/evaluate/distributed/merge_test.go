package distributed

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// A segment's rows end near full seconds, except the last, which must not dilute the second before it.
func TestSecondsOfSegments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		begin, end time.Duration
		want       int64
	}{
		{0, time.Second, 1}, {0, 1010 * time.Millisecond, 1}, {1010 * time.Millisecond, 2 * time.Second, 2},
		{5 * time.Second, 6005 * time.Millisecond, 6},
		{6005 * time.Millisecond, 6200 * time.Millisecond, 7}, {6 * time.Second, 6800 * time.Millisecond, 7}, {0, 300 * time.Millisecond, 1},
	} {
		if n := secondOf(report.Second{TNs: int64(c.end), WidthNs: int64(c.end - c.begin)}); n != c.want {
			t.Errorf("%s to %s is second %d, want %d", c.begin, c.end, n, c.want)
		}
	}
}

// recorded returns the lines of a segment in testdata. The files have schema 1 and must stay readable: "open" has two
// topics with a group each, at 1,000 records a second for 1.5 s, and "closed" sends 501 records to one group.
func recorded(t *testing.T, name string, index int) [][]byte {
	t.Helper()
	f, err := os.Open(fmt.Sprintf("testdata/%s-%d.jsonl.gz", name, index))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Collect(bytes.Lines(text))
}

// mergeRecorded merges both segments of a recorded run, after passing each line to edit.
func mergeRecorded(t *testing.T, name string, edit func(segment int, l *line)) (*report.Results, error) {
	t.Helper()
	var partials []*Partial
	for index := 1; index <= 2; index++ {
		var file bytes.Buffer
		for _, text := range recorded(t, name, index) {
			var l line
			if err := json.Unmarshal(text, &l); err != nil {
				t.Fatal(err)
			}
			edit(index, &l)
			if err := json.NewEncoder(&file).Encode(l); err != nil {
				t.Fatal(err)
			}
		}
		p, err := ReadPartial(&file)
		if err != nil {
			return nil, err
		}
		partials = append(partials, p)
	}
	return Merge(partials, MergeOptions{})
}

// Every field of schema 1 is still read under its name.
func TestSchemaIsStable(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"open", "closed"} {
		for _, text := range recorded(t, name, 1) {
			dec := json.NewDecoder(bytes.NewReader(text))
			dec.DisallowUnknownFields()
			if err := dec.Decode(&line{}); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestMergeSumsSegments(t *testing.T) {
	t.Parallel()
	for name, records := range map[string]int64{"open": 1500, "closed": 501} {
		res, err := mergeRecorded(t, name, func(int, *line) {})
		if err != nil {
			t.Fatal(err)
		}
		sc, verified := res.Scenarios[0], int64(0)
		for _, v := range sc.Ledger {
			verified += v.Acked
		}
		got := []int64{sc.Totals.Offered, sc.Totals.Handed, sc.Totals.Acked, sc.Totals.Delivered, sc.Metrics[0].Whole.Count, verified}
		if !res.Verdict.Pass || slices.Min(got) != records || slices.Max(got) != records {
			t.Errorf("%s: offered, sent, acked, delivered, timed and verified: %v, want %d each; %q", name, got, records,
				res.Verdict.Reasons)
		}
	}
}

// A rebalance late in the run keeps its duration, and a note that the segments and the merge all add appears once.
func TestMergedNotes(t *testing.T) {
	t.Parallel()
	res, err := mergeRecorded(t, "open", func(_ int, l *line) {
		if l.End != nil {
			l.End.Flows[0].Rebalances = [][2]int64{{int64(1400 * time.Millisecond), int64(40 * time.Millisecond)}}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if notes := strings.Join(res.Scenarios[0].Notes, "\n"); !strings.Contains(notes, "rebalance took "+humanize.Latency(40e6)) {
		t.Errorf("notes %q, want a rebalance of 40 ms", notes)
	}
	var model []string
	res, err = mergeRecorded(t, "closed", func(_ int, l *line) {
		if l.Head != nil {
			model = evaluate.ModelNotes(workload.NewSchedule(&l.Head.Plan.Scenarios[0], workload.Segment{}))
		}
		if l.End != nil {
			l.End.Notes = model
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if notes := strings.Join(res.Scenarios[0].Notes, "\n"); strings.Count(notes, "closed model") != 1 {
		t.Errorf("notes %q, want one about the closed model", notes)
	}
}

func TestMergeRejectsMismatchedSegments(t *testing.T) {
	t.Parallel()
	head := func(edit func(*headLine)) func(*line) {
		return func(l *line) {
			if l.Head != nil {
				edit(l.Head)
			}
		}
	}
	end := func(edit func(*endLine)) func(*line) {
		return func(l *line) {
			if l.End != nil {
				edit(l.End)
			}
		}
	}
	for name, c := range map[string]struct {
		edit func(*line) // of segment 2
		want string
	}{
		"another run":    {head(func(h *headLine) { h.RunID = "1" }), "cannot merge two runs"},
		"another plan":   {head(func(h *headLine) { h.Plan.Scenarios[0].Seed++ }), "different scripts"},
		"same index":     {head(func(h *headLine) { h.Index = 1 }), "segment 1 is given twice"},
		"newer schema":   {head(func(h *headLine) { h.Schema++ }), "has schema 2"},
		"unfinished":     {func(l *line) { l.End = nil }, "segment 2 did not finish"},
		"missing series": {end(func(e *endLine) { e.Series = e.Series[1:] }), ErrInvalid.Error()},
		"missing slot":   {end(func(e *endLine) { e.Tallies[0] = e.Tallies[0][1:] }), ErrInvalid.Error()},
		"missing topic":  {end(func(e *endLine) { e.Topics = e.Topics[1:] }), ErrInvalid.Error()},
		"missing stalls": {end(func(e *endLine) { e.Topics[0].LongestNs = nil }), ErrInvalid.Error()},
	} {
		_, err := mergeRecorded(t, "open", func(segment int, l *line) {
			if segment == 2 {
				c.edit(l)
			}
		})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestTheVerdictStatesAWarningOfTheSegmentsOnce(t *testing.T) {
	t.Parallel()
	res, err := mergeRecorded(t, "open", func(_ int, l *line) {
		if l.End != nil {
			l.End.Warnings = []report.Warning{{Kind: report.NotChecked, Text: "no Read ACL"}}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(res.Verdict.Warnings, "\n"); strings.Count(got, "no Read ACL") != 1 {
		t.Errorf("warnings %q", got)
	}
}

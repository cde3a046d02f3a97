package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

type test struct{ Package, Test string }

// results is what tested needs to know of a run.
type results struct {
	skipped map[string][]test // by reason
	took    times             // of passed tests
}

// message matches the first line of a test's message.
var message = regexp.MustCompile(`^\s*\S+\.go:\d+: (.*)`)

// readResults reads events, as `go doc test2json` describes them.
func readResults(events io.Reader) (*results, error) {
	r, lastMessage := &results{skipped: map[string][]test{}, took: times{}}, map[test]string{}
	for decoder := json.NewDecoder(events); decoder.More(); {
		var e struct {
			test
			Action, Output string
			Elapsed        float64
		}
		if err := decoder.Decode(&e); err != nil {
			return nil, fmt.Errorf("read the events of go test: %w", err)
		}
		switch m := message.FindStringSubmatch(e.Output); {
		case e.Test == "":
		case m != nil:
			lastMessage[e.test] = strings.TrimSpace(m[1])
		case e.Action == "skip":
			why := cmp.Or(lastMessage[e.test], "no reason given")
			r.skipped[why] = append(r.skipped[why], e.test)
		case e.Action == "pass":
			r.took.add(e.test, e.Elapsed)
		}
	}
	return r, nil
}

func (r *results) skipReasons() []string { return slices.Sorted(maps.Keys(r.skipped)) }

// printSkipped prints one line for each reason, so that a missing tool does not look like a pass.
func (r *results) printSkipped(out io.Writer) {
	for _, why := range r.skipReasons() {
		which := r.skipped[why][0].Test
		if n := len(r.skipped[why]); n > 1 {
			which = fmt.Sprintf("%d tests", n)
		}
		fmt.Fprintf(out, "  skipped %s: %s\n", which, why)
	}
}

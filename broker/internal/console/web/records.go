package web

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/console/search"
)

const (
	pageRecords    = 50
	listFieldBytes = 256     // of a key or value in the list
	maxCursorBytes = 100_000 // in a URL; the listener allows a little more
)

// recordList is one step of browsing or searching a topic. A request with the parameter step gets only the block
// "results", which assets/records.js adds to the page.
type recordList struct {
	Topic, Error, Command   string
	Syntax, UndecodedNotice string
	Partitions              []int32
	Searching               bool     // there is a query
	Reading                 []string // how its terms were read
	Direction               string   // how the start was read
	Rows                    []recordRow
	Found                   int // in all steps so far
	observe.Step
	Cursor *search.Cursor

	Searched, Total int64 // offsets; Total is unknown until every leader has responded
	Ranges          []coveredRange
	Next            string        // the URL of the next step; empty when the whole range is searched
	Automatic       bool          // the page is not full, so the next step needs no click
	Wait            time.Duration // before it
	Follow          string        // the URL of the first or next step of following
}

// coveredRange is what a search has covered of a partition (W9).
type coveredRange struct {
	Partition              int32
	Started                bool
	First, Last, Remaining int64
}

func recordsPage(r *request) (any, error) {
	l := &recordList{Topic: r.PathValue("topic"), Syntax: search.Syntax, UndecodedNotice: undecodedNotice,
		Searching: strings.TrimSpace(r.Param("q")) != ""}
	if r.Param("step") != "" {
		return fragment{"results", l}, l.search(r)
	}
	if err := r.loadTopic(); err != nil {
		return nil, err
	}
	if err := l.search(r); err != nil { // keep the form and the tabs
		r.status, l.Error = statusOf(err), r.explain(err)
	}
	return l, nil
}

// search runs the step that the request names.
func (l *recordList) search(r *request) (err error) {
	s, err := r.newSearch()
	l.Partitions = s.partitions
	if err != nil {
		return err
	}
	req := s.request
	req.FieldBytes, l.Cursor, l.Reading, l.Direction = listFieldBytes, s.cursor, s.reading, s.direction()
	if text := r.Param("cursor"); text != "" {
		if l.Cursor, err = search.ParseCursor(text); err != nil {
			return err
		}
		found, _ := strconv.ParseUint(r.Param("found"), 10, 31) // anything else counts from zero
		l.Found = int(found)
	}
	req.Matches = pageRecords - l.Found%pageRecords
	if l.Cursor.Following {
		req.Matches = pageRecords
	}
	if l.Cursor.Following && r.Param("partition") == "" {
		l.Cursor.Extend(s.partitions)
	}
	if l.Step, err = r.observer().Search(r.ctx, req, l.Cursor); err != nil {
		return err
	}
	for _, record := range l.Records {
		l.Rows = append(l.Rows, rowOf(record))
	}
	l.Found += len(l.Rows)
	if r.Param("step") == "" {
		l.Command = s.command(r, slices.ContainsFunc(l.Records, func(m search.Record) bool { return m.Key.Schema+m.Value.Schema != "" }))
	}
	l.summarize()
	return l.link(r, len(l.Rows) == req.Matches)
}

// undecodedNotice explains search.Cursor.Undecoded.
const undecodedNotice = "Some records could not be decoded, and count only as bytes: their schema was deleted or is unknown, " +
	"you may not read it, they do not match it, or the schema registry is unavailable."

// ExportURL returns the URL that downloads the search's matches.
func (r *request) ExportURL(format string) string {
	pairs := []any{"format", format}
	for _, name := range []string{"q", "order", "partition", "start", "uncommitted"} {
		pairs = append(pairs, name, r.Param(name))
	}
	return pathTo(topicPath(r.PathValue("topic"))+"/export", pairs...)
}

// summarize describes the range that the search has covered.
func (l *recordList) summarize() {
	searched, remaining, known := l.Cursor.Progress()
	l.Searched, l.Total = searched, searched+remaining
	if !known {
		l.Total = observe.Unknown
	}
	for _, p := range l.Cursor.Parts[:min(len(l.Cursor.Parts), pageRows)] {
		covered, started := l.Cursor.Covered(p)
		l.Ranges = append(l.Ranges, coveredRange{p.Partition, started, covered.From, covered.To - 1, max(p.To-p.From, 0)})
	}
	const maxFailures = 3
	if n := len(l.Failures); n > maxFailures+1 {
		l.Failures = append(l.Failures[:maxFailures], observe.Failure{Partition: -1, Reason: plural(n-maxFailures, "more partition")})
	}
}

// link sets the URLs of the next steps.
func (l *recordList) link(r *request, full bool) error {
	next := func(c *search.Cursor, found int) string {
		return r.With("cursor", c.String(), "found", found, "step", "", "follow", "")
	}
	if l.Cursor.Following {
		l.Cursor = l.Cursor.Follow()
		l.Follow = next(l.Cursor, l.Found)
	} else if l.Cursor.Backward && r.Param("start") == "" && r.Param("cursor") == "" {
		l.Follow = next(l.Cursor.Follow(), 0)
	}
	if !l.Cursor.Following && len(l.Cursor.Pending()) > 0 {
		l.Next, l.Automatic = next(l.Cursor, l.Found), !full
	}
	l.Wait = l.Throttle
	if l.Stalled {
		l.Wait = max(l.Wait, time.Second)
	}
	if max(len(l.Next), len(l.Follow)) > maxCursorBytes {
		return statusError{http.StatusBadRequest, "The topic has too many partitions to search at once. Choose one."}
	}
	return nil
}

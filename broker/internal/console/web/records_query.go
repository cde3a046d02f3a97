package web

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/search"
	"github.com/streambus/streambus/broker/internal/registry"
)

// recordSearch is the search that the fields of the Records page describe.
type recordSearch struct {
	request    search.Request
	cursor     *search.Cursor // at its start
	partitions []int32        // all of the topic
	start      *admin.Position
	reading    []string // of the query's terms
}

// newSearch reads the fields. With an error, the result has as much as it could read.
func (r *request) newSearch() (s recordSearch, err error) {
	s.request = search.Request{Topic: r.PathValue("topic"), Query: r.Param("q"), Uncommitted: r.Param("uncommitted") != ""}
	if s.partitions, err = r.observer().Partitions(s.request.Topic); err != nil {
		return s, err
	}
	query, err := search.Parse(s.request.Query)
	if err != nil {
		return s, err
	}
	s.reading = query.Describe()
	partitions := s.partitions
	if text := r.Param("partition"); text != "" {
		p, err := strconv.ParseInt(text, 10, 32)
		if partitions = []int32{int32(p)}; err != nil || !slices.Contains(s.partitions, int32(p)) {
			return s, invalid("The topic has no partition %.20q.", text)
		}
	}
	if s.start, err = r.startPosition(); err != nil {
		return s, err
	}
	from, to, backward := int64(0), int64(search.End), r.Param("order") != "oldest"
	switch at := s.start; {
	case at == nil:
	case at.Kind == admin.AtEnd && !backward:
		from = search.End
	case at.Kind == admin.AtEnd:
	case at.Kind == admin.AtTime && backward:
		to, s.request.Time, s.request.Bounded = search.AtTime, at.Time.UnixMilli()+1, true
	case at.Kind == admin.AtTime:
		from, s.request.Time, s.request.Bounded = search.AtTime, at.Time.UnixMilli(), true
	case backward:
		to = max(at.Offset+1, at.Offset) // it may overflow
	default:
		from = at.Offset
	}
	s.cursor = search.NewCursor(partitions, from, to, backward)
	return s, nil
}

// startPosition returns the field start, or nil if it is empty.
func (r *request) startPosition() (*admin.Position, error) {
	text := strings.TrimSpace(r.Param("start"))
	if text == "" {
		return nil, nil
	}
	at, err := admin.ParsePosition(text, time.Now())
	if err != nil || at.Shift || at.Kind == admin.AtTime && at.Time.UnixMilli() < 0 {
		return nil, invalid("Start at an offset such as `4711`, %s", timeHelp)
	}
	at, err = r.admin.Interpret(r.ctx, r.PathValue("topic"), at)
	return &at, err
}

// direction says where the search starts and which way it goes, if the user chose a start.
func (s *recordSearch) direction() string {
	if s.start == nil || s.start.Kind == admin.AtEnd {
		return ""
	}
	at := "offset " + formatCount(s.start.Offset)
	if s.start.Kind == admin.AtTime {
		at = s.start.Time.UTC().Format(preciseTime) + " UTC"
	}
	if s.cursor.Backward && s.request.Bounded {
		return "From " + at + " back to older records; any that were written much later come last. Choose Oldest first for those since then."
	} else if s.cursor.Backward {
		return "From " + at + " back to older records. Choose Oldest first for those since then."
	}
	return "From " + at + " on."
}

// command returns the command that prints the same records. decode says that some have a schema.
func (s *recordSearch) command(r *request, decode bool) string {
	from, until := "start", ""
	switch at := s.start; {
	case at == nil:
	case at.Kind == admin.AtEnd && !s.cursor.Backward:
		from = "end"
	case at.Kind == admin.AtEnd:
	case at.Kind == admin.AtTime && s.cursor.Backward:
		until = time.UnixMilli(s.request.Time).UTC().Format(time.RFC3339Nano)
	case at.Kind == admin.AtTime:
		from, until = time.UnixMilli(s.request.Time).UTC().Format(time.RFC3339Nano), "end" // --from alone only seeks
	case s.cursor.Backward:
		until = fmt.Sprint(max(at.Offset+1, at.Offset))
	default:
		from = fmt.Sprint(at.Offset)
	}
	c := streambus("topic consume", scope(s.request.Topic, r.Param("partition"))).flag("--from", from).flag("--until", until).
		on("--exit-at-end").flag("--where", strings.TrimSpace(s.request.Query))
	if !s.request.Uncommitted {
		c.on("--read-committed")
	}
	for _, subject := range []string{s.request.Topic + "-value", s.request.Topic + "-key"} {
		if !decode {
			_, err := r.schemas().Version(r.optional, subject, registry.Latest, registry.Live)
			decode = err == nil
		}
	}
	if decode {
		c.on("--decode")
	}
	return c.String()
}

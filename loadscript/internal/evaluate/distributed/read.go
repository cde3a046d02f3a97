package distributed

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// Partial is one segment's partial results, open for reading.
type Partial struct {
	head headLine
	next func() (*line, error) // returns the next line, or nil at the end
}

// Plan returns the plan that the segment executed.
func (p *Partial) Plan() *plan.Plan { return p.head.Plan }

// maxLineBytes limits the size of a line. A scenario with thousands of partitions and stages needs about 100 MB.
const maxLineBytes = 1 << 30

// ErrInvalid wraps errors in a segment's partial results.
var ErrInvalid = errors.New("invalid segment results")

// ReadPartial reads the header of a segment's partial results. Merge reads the rest, so r must stay open until then.
func ReadPartial(r io.Reader) (*Partial, error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLineBytes)
	p := &Partial{next: func() (*line, error) {
		if !lines.Scan() {
			return nil, lines.Err()
		}
		l := &line{}
		if err := json.Unmarshal(lines.Bytes(), l); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return l, nil
	}}
	l, err := p.next()
	switch {
	case err != nil:
		return nil, err
	case l == nil || l.Head == nil || l.Head.Plan == nil || l.Head.Of < 1 || l.Head.Of > workload.MaxSegments ||
		l.Head.Index < 1 || l.Head.Index > l.Head.Of:
		return nil, ErrInvalid
	case l.Head.Schema != schemaVersion:
		return nil, fmt.Errorf("%w: the file has schema %d, and this loadscript reads schema %d", ErrInvalid, l.Head.Schema, schemaVersion)
	}
	fillPools(l.Head.Plan)
	if problems := l.Head.Plan.Check(); len(problems) > 0 {
		return nil, fmt.Errorf("%w: invalid plan: %s", ErrInvalid, problems[0].Message)
	}
	p.head = *l.Head
	return p, nil
}

// fillPools puts placeholders where the plan refers to samples from files, which are not serialized. Merging generates
// no records, but the plan must pass its check.
func fillPools(p *plan.Plan) {
	for _, pool := range p.Pools() {
		*pool = [][]byte{{0}}
	}
}

// checkPartials verifies that the partial results are exactly the segments of one run, and sorts them by index.
func checkPartials(partials []*Partial) error {
	if len(partials) == 0 {
		return fmt.Errorf("%w: none were given", ErrInvalid)
	}
	slices.SortFunc(partials, func(a, b *Partial) int { return a.head.Index - b.head.Index })
	first, script := partials[0].head, planText(partials[0].head.Plan)
	have := map[int]bool{}
	for _, p := range partials {
		h := p.head
		switch {
		case h.RunID != first.RunID || h.Of != first.Of:
			return fmt.Errorf("segment %d of %d belongs to run %s, and segment %d of %d to run %s: cannot merge two runs",
				first.Index, first.Of, first.RunID, h.Index, h.Of, h.RunID)
		case planText(h.Plan) != script:
			return fmt.Errorf("segments %d and %d were given different scripts or settings", first.Index, h.Index)
		case have[h.Index]:
			return fmt.Errorf("segment %d is given twice", h.Index)
		}
		have[h.Index] = true
	}
	var missing []string
	for i := range first.Of {
		if !have[i+1] {
			missing = append(missing, fmt.Sprint(i+1))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("of the run's %d segments these are missing: %s", first.Of, strings.Join(missing, ", "))
	}
	return nil
}

// planText returns a canonical form of a plan that ignores the script's path, parameters and source positions.
func planText(p *plan.Plan) string {
	c := *p
	c.Script, c.Params = "", nil
	b, err := json.Marshal(c)
	if err != nil {
		return err.Error()
	}
	return positions.ReplaceAllString(string(b), "")
}

// positions matches the source positions in a plan's JSON.
var positions = regexp.MustCompile(`"pos":\{[^}]*\},?`)

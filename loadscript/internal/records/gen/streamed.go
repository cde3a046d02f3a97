package gen

import (
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
)

// streamed is a pool whose values stay in their file.
type streamed struct {
	rows      *datafile.Cursor[[]byte]
	step      uint64
	as        rendering
	documents bool
}

func (c compiler) streamed(v plan.Value, as rendering) (part, error) {
	rows, err := datafile.Rows(v.File.Source[0])
	if err != nil {
		return nil, err
	}
	for range c.worker {
		rows.Advance()
	}
	return &streamed{rows, c.workers, as, v.Documents}, rows.Err()
}

func (p *streamed) append(g *Values, dst []byte) []byte {
	row := *p.rows.Record()
	switch {
	case p.as == asJSON && len(row) == 0:
		dst = append(dst, "null"...)
	case p.as == asJSON && !p.documents:
		dst = appendString(dst, row)
	default:
		dst = append(dst, row...)
	}
	g.null = p.as == asTopLevel && len(row) == 0
	for range p.step {
		p.rows.Advance()
	}
	if err := p.rows.Err(); err != nil {
		g.scope.err = err
	}
	return dst
}

// Err returns why the load must stop: a file of the record cannot be read any further, or a captured value was withheld
// because its schema rejects a replacement. g can be nil.
func (g *Values) Err() error {
	switch {
	case g == nil:
		return nil
	case g.scope.err == nil && g.scope.capture != nil:
		return g.scope.capture.Err()
	}
	return g.scope.err
}

package gen

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
)

// Records holds the generators of one worker's records. They share the values that the plan marks as shared, so the
// caller must call Begin before each record. It is not safe for concurrent use.
type Records struct {
	Keys    *Keys
	Values  *Values
	Headers []*Values // in the plan's order

	eventTimes func() time.Duration // nil without plan.Timestamps

	scope *scope
	// pseudonyms is nil unless a generator replaces the keys of a replay.
	pseudonyms *reseeded
	keySeeds   *mask.Pseudonyms
}

// NewRecords returns the generators of one worker of a scenario's nth produce flow.
func NewRecords(flow *plan.Produce, seed uint64, n, worker, workers int) (*Records, error) {
	r := &Records{scope: newScope()}
	r.scope.seed = seed
	valueSeed := seed ^ uint64(n)<<32
	r.scope.step = newStepState(flow.Step, valueSeed, worker)
	var err error
	if flow.Replay != nil {
		if err := r.scope.openCapture(flow); err != nil {
			return nil, err
		}
		r.keySeeds = mask.NewPseudonyms(flow.Replay.Secret)
		// The key is compiled first, so that a value that it shares with a field follows the captured key too.
		if r.Keys, err = r.replayKeys(flow.Key); err != nil {
			return nil, err
		}
	}
	if r.Values, err = newValues(flow.Value, newCompiler(valueSeed, worker, workers, r.scope)); err != nil {
		return nil, err
	}
	if r.Keys == nil {
		if r.Keys, err = newKeys(flow.Key, seed+uint64(n), worker, workers, r.scope); err != nil {
			return nil, err
		}
	}
	for i, h := range flow.Headers {
		v, err := newValues(h.Value, newCompiler(valueSeed^uint64(i+1)<<48, worker, workers, r.scope))
		if err != nil {
			return nil, fmt.Errorf("header %q: %w", h.Key, err)
		}
		r.Headers = append(r.Headers, v)
	}
	if flow.Step != nil {
		if err := newCompiler(valueSeed, worker, workers, r.scope).compileFields(flow.Step); err != nil {
			return nil, err
		}
	}
	if flow.Timestamps != nil {
		r.eventTimes = newEventTimes(flow.Timestamps, valueSeed, worker, r.scope.step)
	}
	return r, nil
}

// Begin starts a record: each shared value is drawn again. nowNs is the Unix time for gen.now().
func (r *Records) Begin(nowNs int64) {
	r.scope.record++
	if s := r.scope.step; s != nil {
		s.random.to(s.seed)
		s.seed++
	}
	if r.pseudonyms != nil {
		r.seedPseudonym()
	}
	// A linked value is drawn even if this record does not use it, so that its sequences keep up with the other flows.
	for _, l := range r.scope.links {
		l.random.to(l.next)
		l.next += l.step
		l.cell.get(r.scope, nowNs)
	}
}

// Sample is a record for display. An encoded key or value appears as the JSON from which it was encoded, and nil is
// null.
type Sample struct {
	Key, Value []byte
	Headers    [][]byte // in the plan's order
	// Captured holds the headers that a replayed record had: see KeepsHeader.
	Captured []capture.Header
}

// Sample returns the next record.
func (r *Records) Sample(nowNs int64) Sample {
	nowNs = r.EventTime(nowNs)
	r.Begin(nowNs)
	return r.sample(nowNs)
}

// sample returns the record that has begun.
func (r *Records) sample(nowNs int64) Sample {
	shown := func(g *Values, data []byte) []byte {
		if g.Null() {
			return nil
		}
		return append([]byte{}, g.Document(data)...)
	}
	key, keyed := r.Keys.Append([]byte{}, nowNs)
	s := Sample{Value: shown(r.Values, r.Values.Append(nil, nowNs))}
	if g := r.Keys.Generator(); g != nil {
		key = shown(g, key)
	}
	if keyed {
		s.Key = key
	}
	for _, g := range r.Headers {
		s.Headers = append(s.Headers, shown(g, g.Append(nil, nowNs)))
	}
	if cursor := r.Capture(); cursor != nil {
		for _, h := range cursor.Record().Headers {
			s.Captured = append(s.Captured, capture.Header{Name: bytes.Clone(h.Name), Value: bytes.Clone(h.Value)})
		}
		cursor.Advance()
	}
	return s
}

// scope is the state that the generators of a record have in common.
type scope struct {
	record uint64        // number of the current record
	cells  map[int]*cell // by plan.Value.Shared, or by the negated plan.Value.Entity
	forks  uint64        // calls of compiler.fork
	seed   uint64        // the same for all flows of the scenario
	links  []*link       // each follows those inside it
	step   *stepState    // nil unless the flow is a step of a lifecycle

	capture  *datafile.Cursor[capture.Record] // nil unless the flow is a replay
	err      error                            // see Values.Err
	metadata *capture.Metadata                // of the records of capture
	withheld bool                             // see Records.Withheld
}

// link is a cell that other flows have too. Its value depends on the number of the record within its flow.
type link struct {
	cell       *cell
	random     *reseeded
	next, step uint64
}

func newScope() *scope { return &scope{record: 1, cells: map[int]*cell{}} }

// cell is a shared value. The first use in a record draws it, and later uses repeat it.
type cell struct {
	source *Values
	isJSON bool // data is a JSON value rather than text
	record uint64
	data   []byte
}

// fork returns a compiler for a generator with its own random numbers, independent of all others in the record.
func (c compiler) fork() compiler {
	if c.reseeded != nil {
		return c
	}
	c.scope.forks++
	c.seed ^= c.scope.forks * 0x9e3779b97f4a7c15
	return c
}

// cell returns the cell of v. All values with the same Shared number get the same one; 0 gets a new one.
func (c compiler) cell(v plan.Value) (*cell, error) {
	number := cmp.Or(-v.Entity, v.Shared)
	if found := c.scope.cells[number]; found != nil {
		return found, nil
	}
	v.Shared, v.Entity = 0, 0
	c = c.fork()
	if v.Link != 0 {
		c.seed = splitMix(c.scope.seed ^ splitMix(uint64(v.Link)))
		c.reseeded = &reseeded{seed: c.seed}
	}
	made := &cell{source: c.values(), isJSON: !v.Is(plan.Textual)}
	compile := c.plain
	if made.isJSON {
		compile = c.json
	}
	var err error
	made.source.root, err = compile(v)
	if number != 0 {
		c.scope.cells[number] = made
	}
	if number < 0 {
		c.scope.step.addField(-number, made)
	}
	if v.Link != 0 {
		c.scope.links = append(c.scope.links, &link{made, c.reseeded, c.worker, c.workers})
	}
	return made, err
}

func (c *cell) get(s *scope, nowNs int64) []byte {
	if c.record != s.record {
		c.record, c.data = s.record, c.source.Append(c.data[:0], nowNs)
	}
	return c.data
}

// use is one use of a cell, or of a field of the cell's JSON.
type use struct {
	cell     *cell
	path     []string
	branches [][]literal // see branchNames
	as       rendering
}

// rendering is the way in which a place writes values.
type rendering int

const (
	asText     rendering = iota // a string without its quotes, and null as nothing
	asTopLevel                  // likewise, but null is a tombstone
	asJSON
)

// use compiles a shared value or a field.
func (c compiler) use(v plan.Value, as rendering) (part, error) {
	p := use{as: as}
	for ; v.Kind == plan.ValueField && len(v.List) == 1 && v.Entity == 0; v = v.List[0] {
		p.path = append([]string{v.Text}, p.path...)
	}
	var err error
	if p.cell, err = c.cell(v); err != nil {
		return nil, err
	}
	if s, sampled := p.cell.source.root.(*sampler); sampled && p.path != nil {
		p.branches = branchNames(s.root, p.path)
	}
	return p, nil
}

func (p use) append(g *Values, dst []byte) []byte {
	data, isJSON := p.cell.get(g.scope, g.nowNs), p.cell.isJSON
	isNull := len(data) == 0
	if p.branches != nil {
		data = unionField(data, p.path, p.branches)
	} else if p.path != nil {
		data, isJSON = rawField(data, p.path), true
	}
	if isJSON {
		isNull = data == nil || string(data) == "null"
	}
	switch {
	case isNull && p.as == asJSON:
		return append(dst, "null"...)
	case isNull:
		g.null = g.null || p.as == asTopLevel
		return dst
	case p.as == asJSON && !isJSON:
		return appendString(dst, data)
	case p.as != asJSON && isJSON:
		return appendText(dst, data)
	}
	return append(dst, data...)
}

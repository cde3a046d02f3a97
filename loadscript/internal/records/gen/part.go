package gen

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"unicode/utf8"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// part is a compiled piece of a value. It appends itself without allocating.
type part interface {
	append(g *Values, dst []byte) []byte
}

// compiler turns the plan's tree into parts. A leaf inside JSON is a JSON value, elsewhere it is plain text:
//
//	          in a template, or alone      in JSON
//	text      words                        "words"
//	seq, int  17                           17
//	uuid      0b2f…                        "0b2f…"
//	now       2026-11-23T18:00:00.000001Z  "2026-11-23T18:00:00.000001Z"
//	const     its text                     as it stands; None is no value, in a template nothing, in JSON null
//	pool      the line                     "the line", escaped; a document as it stands
//	encoded   base64                       "base64"; the document of a JSON Schema as it stands
//	bytes     letters and digits           "letters and digits"
type compiler struct {
	seed            uint64
	worker, workers uint64
	backwards       bool        // see ProbeWorker
	scope           *scope      // of the record
	encoders        *[]*encoded // collects those of the key, value or header
	// reseeded collects the random sources of a value that is a function of its record. It is nil for other values.
	reseeded *reseeded
}

func newCompiler(seed uint64, worker, workers int, record *scope) compiler {
	c := compiler{seed: seed, worker: uint64(worker), workers: uint64(max(workers, 1)), scope: record}
	if record != nil && record.step != nil {
		c.reseeded = record.step.random
	}
	if worker < 0 {
		c.worker, c.backwards = uint64(-1-worker), true
	}
	return c
}

// values returns a generator with the compiler's seed and scope, and no root yet.
func (c compiler) values() *Values {
	stream := c.worker
	if c.backwards {
		stream = ^stream
	}
	source := rand.NewPCG(c.seed, 0xda3e39cb94b95bdb^stream)
	if c.reseeded != nil {
		c.reseeded.sources = append(c.reseeded.sources, source)
	}
	return &Values{scope: c.scope, rng: rand.New(source)}
}

// isUse reports whether v reads a cell.
func isUse(v plan.Value) bool { return v.Shared != 0 || v.Kind == plan.ValueField }

// noiseBytes is the size of the pool of random bytes from which values are sliced. Slices repeat within a
// batch, so each value is also XORed with its own random word to keep it incompressible.
const noiseBytes = 256 << 10

func (c compiler) noise() []byte {
	rng := rand.New(rand.NewPCG(c.seed, 0x2545f4914f6cdd1d))
	pool := make([]byte, noiseBytes)
	for i := 0; i < len(pool); i += 8 {
		binary.LittleEndian.PutUint64(pool[i:], rng.Uint64())
	}
	return pool
}

// json compiles a value as JSON.
func (c compiler) json(v plan.Value) (part, error) {
	if isUse(v) {
		return c.use(v, asJSON)
	}
	switch v.Kind {
	case plan.ValueJSON:
		inner, err := c.container(v)
		if err != nil {
			return nil, err
		}
		return c.padded(v, inner)
	case plan.ValuePick:
		return c.pick(v, c.json)
	case plan.ValueConst:
		if !json.Valid([]byte(v.Text)) {
			return nil, fmt.Errorf("gen: the constant %q is not JSON", v.Text)
		}
		return literal(v.Text), nil
	case plan.ValuePool:
		return c.pool(v, asJSON)
	case plan.ValueSampled:
		return c.sampler(v)
	}
	inner, err := c.plain(v)
	switch {
	case err != nil:
		return nil, err
	case !v.Is(plan.Textual) && (v.Schema == nil || v.Schema.Kind == "json"):
		return inner, nil
	}
	return list{literal(`"`), insideString(v, inner), literal(`"`)}, nil
}

// insideString returns p, which is the text of v, as the content of a JSON string.
func insideString(v plan.Value, p part) part {
	if needsNoEscape(p) || (v.Is(plan.Unescaped) && !isUse(v)) {
		return p
	}
	return &escaped{inner: p, escape: appendEscaped}
}

// needsNoEscape reports whether all the text of p can stand in a JSON string as it is.
func needsNoEscape(p part) bool {
	switch p := p.(type) {
	case number, numberedKey, *counter, uuid, unixTime, layout, fraction, *prose:
		return true
	case *shiftedTime:
		return needsNoEscape(p.format)
	case literal:
		return bytes.Equal(appendEscaped(nil, p), p)
	case list:
		return !slices.ContainsFunc(p, func(inner part) bool { return !needsNoEscape(inner) })
	}
	return false
}

// container compiles an object (Fields) or an array (List).
func (c compiler) container(v plan.Value) (part, error) {
	var l list
	if len(v.Fields) == 0 && len(v.List) > 0 {
		for i, e := range v.List {
			inner, err := c.json(e)
			if err != nil {
				return nil, err
			}
			l = append(l, literal("[,"[min(i, 1):min(i, 1)+1]), inner)
		}
		return join(append(l, literal("]"))), nil
	}
	for i, f := range v.Fields {
		inner, err := c.json(f.Value)
		if err != nil {
			return nil, fmt.Errorf("%w (field %q)", err, f.Name)
		}
		name := append(appendString([]byte{"{,"[min(i, 1)]}, []byte(f.Name)), ':')
		l = append(l, literal(name), inner)
	}
	if len(l) == 0 {
		return literal("{}"), nil
	}
	return join(append(l, literal("}"))), nil
}

// topLevel compiles a record or header value. It is like plain, except that None yields a tombstone.
func (c compiler) topLevel(v plan.Value) (part, error) {
	switch {
	case isUse(v):
		return c.use(v, asTopLevel)
	case v.Kind == plan.ValueEncoded:
		return c.fork().encoded(v)
	case v.Kind == plan.ValueCaptured:
		return c.captured(v)
	case v.Kind == plan.ValueBinary:
		return c.binaryInt(v)
	case v.Kind == plan.ValuePool:
		return c.pool(v, asTopLevel)
	case v.Kind == plan.ValuePick:
		return c.pick(v, c.topLevel)
	case v.IsNull():
		return null{}, nil
	}
	return c.plain(v)
}

// plain compiles a standalone value or a template placeholder.
func (c compiler) plain(v plan.Value) (part, error) {
	if isUse(v) {
		return c.use(v, asText)
	}
	switch v.Kind {
	case plan.ValueEncoded:
		inner, err := c.fork().encoded(v)
		return embedded{inner, v.Schema != nil && v.Schema.Kind == "json"}, err
	case plan.ValueBytes:
		r, err := c.random(v)
		return printable{r}, err
	case plan.ValueText:
		s, err := newSizes(v.Size, v.Sizes)
		return &prose{sizes: s, corpus: words()}, err
	case plan.ValueJSON, plan.ValueSampled:
		return c.json(v)
	case plan.ValueTemplate:
		inner, err := c.template(v)
		if err != nil {
			return nil, err
		}
		return c.padded(v, inner)
	case plan.ValuePool:
		return c.pool(v, asText)
	case plan.ValueSeq:
		if c.backwards {
			return &counter{next: lastOfSequence(v.Lo) - c.worker, step: -c.workers}, nil
		}
		return &counter{next: uint64(v.Lo) + c.worker, step: c.workers}, nil
	case plan.ValueBool:
		v.List = []plan.Value{{Kind: plan.ValueConst, Text: "true"}, {Kind: plan.ValueConst, Text: "false"}}
		return c.pick(v, c.plain)
	case plan.ValueName:
		return personName(v.Text), nil
	case plan.ValueEmail:
		return email(v.Text), nil
	case plan.ValueList:
		return c.array(v)
	case plan.ValueBinary:
		return nil, errors.New("gen: gen.int32 and gen.int64 must be a whole key, value or header")
	case plan.ValueKey:
		return c.numberedKey(v)
	case plan.ValueUUID:
		return uuid{}, nil
	case plan.ValueNow:
		format, err := compileTime(v.Text)
		if v.Offset == nil {
			return format, err
		}
		return &shiftedTime{format: format, offsets: v.Offset}, err
	case plan.ValueInt, plan.ValueFloat:
		if v.Lo > v.Hi {
			return nil, fmt.Errorf("gen: empty int range from %d to %d", v.Lo, v.Hi)
		}
		return number{v.Lo, uint64(v.Hi) - uint64(v.Lo), 1, v.Decimals}, nil
	case plan.ValueFiller:
		return c.padded(v, filler{})
	case plan.ValuePick:
		return c.pick(v, c.plain)
	case plan.ValueConst:
		var s string
		if json.Unmarshal([]byte(v.Text), &s) == nil {
			return literal(s), nil
		}
		return literal(v.Text), nil
	}
	return nil, errKind(v.Kind)
}

func (c compiler) random(v plan.Value) (*random, error) {
	s, err := newSizes(v.Size, v.Sizes)
	return &random{compressible: v.Compressible, sizes: s, noise: c.noise()}, err
}

func (c compiler) pick(v plan.Value, compile func(plan.Value) (part, error)) (part, error) {
	if len(v.List) == 0 {
		return nil, fmt.Errorf("gen: nothing to pick from")
	}
	p := pick{}
	for _, e := range v.List {
		inner, err := compile(e)
		if err != nil {
			return nil, err
		}
		p = append(p, inner)
	}
	if v.Weights == nil {
		return p, nil
	}
	if len(v.Weights) != len(p) {
		return nil, fmt.Errorf("gen: %d choices with %d weights", len(p), len(v.Weights))
	}
	w, sum := weighted{choices: p}, 0.0
	for _, weight := range v.Weights {
		sum += weight
		w.bounds = append(w.bounds, sum)
	}
	return w, nil
}

func (c compiler) pool(v plan.Value, as rendering) (part, error) {
	if v.File != nil {
		return c.streamed(v, as)
	}
	lines := v.Pool
	if len(lines) == 0 {
		return nil, fmt.Errorf("gen: %q contains no values", v.Path)
	}
	// All workers share the plan's rows, unless this place must render some of them differently.
	replace := func(i int, line []byte) {
		if &lines[0] == &v.Pool[0] {
			lines = slices.Clone(lines)
		}
		lines[i] = line
	}
	for i, line := range v.Pool {
		switch {
		case as == asJSON && len(line) == 0:
			replace(i, []byte("null"))
		case as == asJSON && !v.Documents:
			replace(i, appendString(nil, line))
		case as != asJSON && v.Documents && len(line) > 0 && line[0] == '"':
			replace(i, appendText(nil, line))
		}
	}
	n := uint64(len(lines))
	if v.ChoosesRows() {
		index, err := c.plain(v.List[0])
		return &chosenRow{pool{lines: lines, tombstones: as == asTopLevel}, index}, err
	}
	if c.backwards {
		return &pool{lines: lines, next: n - 1 - c.worker%n, step: n - c.workers%n, tombstones: as == asTopLevel}, nil
	}
	return &pool{lines: lines, next: c.worker % n, step: c.workers % n, tombstones: as == asTopLevel}, nil
}

// join flattens lists and merges adjacent literals.
func join(l list) part {
	var out list
	for _, p := range l {
		inner, nested := p.(list)
		if !nested {
			inner = list{p}
		}
		for _, p := range inner {
			text, isText := p.(literal)
			if n := len(out); isText && n > 0 {
				if before, ok := out[n-1].(literal); ok {
					out[n-1] = slices.Concat(before, text)
					continue
				}
			}
			out = append(out, p)
		}
	}
	return out
}

type literal []byte

func (p literal) append(_ *Values, dst []byte) []byte { return append(dst, p...) }

// null is a tombstone.
type null struct{}

func (null) append(g *Values, dst []byte) []byte {
	g.null = true
	return dst
}

type list []part

func (p list) append(g *Values, dst []byte) []byte {
	for _, inner := range p {
		if text, ok := inner.(literal); ok { // every other part; this saves a call
			dst = append(dst, text...)
		} else {
			dst = inner.append(g, dst)
		}
	}
	return dst
}

type pick []part

func (p pick) append(g *Values, dst []byte) []byte { return p[g.rng.IntN(len(p))].append(g, dst) }

// weighted is a pick with weights.
type weighted struct {
	choices []part
	bounds  []float64 // cumulative weights
}

func (p weighted) append(g *Values, dst []byte) []byte {
	at := g.rng.Float64() * p.bounds[len(p.bounds)-1]
	i := sort.Search(len(p.bounds)-1, func(i int) bool { return p.bounds[i] > at })
	return p.choices[i].append(g, dst)
}

// pool cycles through its lines. An empty line is a tombstone: files yield no empty lines, and gen.custom encodes None
// this way.
type pool struct {
	lines      [][]byte
	next, step uint64
	tombstones bool // the pool is a whole key, value or header
}

func (p *pool) append(g *Values, dst []byte) []byte {
	line := p.lines[p.next]
	p.next = (p.next + p.step) % uint64(len(p.lines))
	g.null = p.tombstones && len(line) == 0
	return append(dst, line...)
}

// chosenRow is a pool whose next line is the one that index numbers, as 7 or as key-7.
type chosenRow struct {
	pool
	index part
}

func (p *chosenRow) append(g *Values, dst []byte) []byte {
	start, number := len(dst), uint64(0)
	dst = p.index.append(g, dst)
	for _, digit := range bytes.TrimPrefix(dst[start:], []byte(keyPrefix)) {
		number = 10*number + uint64(digit-'0')
	}
	p.next = number % uint64(len(p.lines))
	return p.pool.append(g, dst[:start])
}

// array is a JSON array of least to least + spread items.
type array struct {
	item          part
	least, spread int
	perItem       []*cell
}

func (c compiler) array(v plan.Value) (part, error) {
	if len(v.List) != 1 || v.Lo < 0 || v.Lo > v.Hi {
		return nil, fmt.Errorf("gen: a list cannot have from %d to %d items", v.Lo, v.Hi)
	}
	item, err := c.json(v.List[0])
	p := array{item: item, least: int(v.Lo), spread: int(v.Hi - v.Lo)}
	for _, number := range v.PerItem {
		// A field of a field has a number, but reads the cell of the whole row.
		if cell := c.scope.cells[number]; cell != nil {
			p.perItem = append(p.perItem, cell)
		}
	}
	return p, err
}

func (p array) append(g *Values, dst []byte) []byte {
	dst = append(dst, '[')
	for i := range p.least + g.rng.IntN(p.spread+1) {
		if i > 0 {
			dst = append(dst, ',')
		}
		for _, cell := range p.perItem {
			cell.record = 0 // No record has this number, so the next use draws the cell again.
		}
		dst = p.item.append(g, dst)
	}
	return append(dst, ']')
}

// lastOfSequence returns the number from which probes count down. It is far from the load's numbers, differs between
// sequences with different starts, and fits 32 bits if the start leaves room for that.
func lastOfSequence(start int64) uint64 {
	if start <= math.MaxInt32/2 {
		return uint64(math.MaxInt32 - start/2)
	}
	return uint64(start) + math.MaxInt32
}

type counter struct{ next, step uint64 }

func (p *counter) append(_ *Values, dst []byte) []byte {
	dst = strconv.AppendUint(dst, p.next, 10)
	p.next += p.step
	return dst
}

// number is step times an integer from lo to lo + span, written with a point before its last decimals digits.
type number struct {
	lo       int64
	span     uint64
	step     int64
	decimals int
}

func (p number) append(g *Values, dst []byte) []byte {
	n := g.rng.Uint64()
	if p.span+1 != 0 {
		n = g.rng.Uint64N(p.span + 1)
	}
	value, digits := int64(uint64(p.lo)+n)*p.step, len(dst)
	dst = strconv.AppendInt(dst, value, 10)
	if p.decimals == 0 {
		return dst
	}
	if value < 0 {
		digits++
	}
	for len(dst)-digits <= p.decimals {
		dst = slices.Insert(dst, digits, '0')
	}
	dst = append(dst, '.')
	for i := len(dst) - 1; i >= len(dst)-p.decimals; i-- { // faster than slices.Insert for a few digits
		dst[i], dst[i-1] = dst[i-1], dst[i]
	}
	return dst
}

// uuid is a random UUID (version 4, RFC 9562).
type uuid struct{}

func (uuid) append(g *Values, dst []byte) []byte {
	const digits = "0123456789abcdef"
	var raw [16]byte
	binary.BigEndian.PutUint64(raw[:8], g.rng.Uint64())
	binary.BigEndian.PutUint64(raw[8:], g.rng.Uint64())
	raw[6], raw[8] = raw[6]&0x0f|0x40, raw[8]&0x3f|0x80
	for i, b := range raw {
		if i == 4 || i == 6 || i == 8 || i == 10 {
			dst = append(dst, '-')
		}
		dst = append(dst, digits[b>>4], digits[b&15])
	}
	return dst
}

// filler marks where Append pads the value to its size. Only a value's first filler grows.
type filler struct{}

func (filler) append(g *Values, dst []byte) []byte {
	if g.fillAt < 0 {
		g.fillAt = len(dst)
	}
	return dst
}

// random is random bytes followed by a compressible tail.
type random struct {
	sizes        *sizes
	compressible float64
	noise        []byte
}

func (p *random) append(g *Values, dst []byte) []byte {
	n := p.sizes.draw(g.rng)
	start := len(dst)
	dst = slices.Grow(dst, n)[:start+n]
	noisy := dst[start : start+int(float64(n)*(1-p.compressible)+0.5)]
	fill(dst[start+len(noisy):])
	nonce := g.rng.Uint64()
	at := int(g.rng.Uint64N(noiseBytes/8)) * 8
	for len(noisy) >= 8 {
		binary.LittleEndian.PutUint64(noisy, binary.LittleEndian.Uint64(p.noise[at:])^nonce)
		noisy = noisy[8:]
		if at += 8; at == noiseBytes {
			at, nonce = 0, g.rng.Uint64()
		}
	}
	for i := range noisy {
		noisy[i] = byte(nonce >> (8 * i))
	}
	return dst
}

// printable is like random, restricted to letters, digits, "-" and "_".
type printable struct{ *random }

func (p printable) append(g *Values, dst []byte) []byte {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	start := len(dst)
	dst = p.random.append(g, dst)
	noisy := dst[start : start+int(float64(len(dst)-start)*(1-p.compressible)+0.5)]
	for i, b := range noisy {
		noisy[i] = alphabet[b&63]
	}
	return dst
}

// escaped encodes its content for its place in JSON, XML or CSV.
type escaped struct {
	inner  part
	escape func(dst, text []byte) []byte
	// quoteIf lists the characters for which the content gets quotes around it.
	quoteIf string
	text    []byte
}

func (p *escaped) append(g *Values, dst []byte) []byte {
	had := g.fillAt
	g.fillAt = -1
	p.text = p.inner.append(g, p.text[:0])
	cut, quoted := g.fillAt, bytes.ContainsAny(p.text, p.quoteIf)
	if quoted {
		dst = append(dst, '"')
	}
	if cut >= 0 { // escaping moves the filler's position
		dst = p.escape(dst, p.text[:cut])
		g.fillAt = len(dst)
		dst = p.escape(dst, p.text[cut:])
	} else {
		dst = p.escape(dst, p.text)
	}
	if quoted {
		dst = append(dst, '"')
	}
	if had >= 0 {
		g.fillAt = had
	}
	return dst
}

func appendString(dst, text []byte) []byte {
	return append(appendEscaped(append(dst, '"'), text), '"')
}

// appendEscaped appends text as the content of a JSON string (RFC 8259). Invalid UTF-8 becomes U+FFFD.
func appendEscaped(dst, text []byte) []byte {
	const digits = "0123456789abcdef"
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r == '\n':
			dst = append(dst, '\\', 'n')
		case r < 0x20:
			dst = append(dst, '\\', 'u', '0', '0', digits[r>>4], digits[r&15])
		default:
			dst = utf8.AppendRune(dst, r) // RuneError is U+FFFD
		}
		text = text[n:]
	}
	return dst
}

package gen

import (
	"bytes"

	"github.com/streambus/streambus/internal/shape"
)

// Limits of a sampled document. Beyond the first four, it gets only what its schema requires.
const (
	maxRecursion = 2       // values of one type inside each other
	richChecks   = 3       // checked values inside each other; a validator's work can be exponential in that
	richDepth    = 40      // nodes inside each other
	richBytes    = 8 << 10 // of the document so far
	drawTries    = 16      // of a value that its constraints reject
	spareSteps   = 50_000  // nodes that one attempt may draw beyond its cost; nested retries multiply
)

// sampler draws random documents from the nodes of a schema.
type sampler struct {
	root    *node
	omitted []string // reasons

	g       *Values
	out     []byte
	start   int      // of the document in out
	steps   int      // left for this attempt
	depth   int      // of the node being drawn
	seen    [][2]int // a stack of the places in out of the keys and items that must be unique
	checks  int      // of the nodes being drawn, those with an Accepts
	retries int      // of the nodes being drawn, those whose first value was rejected
	lax     bool     // accept every value
	cause   *node    // rejected the last value
}

// append draws a document. If all attempts fail, it appends one that ignores the constraints, so that the validator can
// say what is wrong with it.
func (p *sampler) append(g *Values, dst []byte) []byte {
	p.g, p.out, p.start = g, dst, len(dst)
	for try := range drawTries + 1 {
		p.steps, p.lax = p.root.cost+spareSteps, try == drawTries
		if p.lax && p.cause != nil {
			g.unmet = p.cause.Reason
		}
		if p.draw(p.root, try >= drawTries/2) {
			break
		}
	}
	return p.out
}

// draw appends a value of n, or nothing if it returns false. A lean value has no optional parts.
func (p *sampler) draw(n *node, lean bool) bool {
	if n.cost == impossible {
		return false
	}
	n.active++
	p.depth++
	checks := p.checks
	if n.Accepts != nil {
		p.checks++
	}
	mustBeLean := n.active > maxRecursion || p.checks > richChecks || p.depth > richDepth || len(p.out)-p.start > richBytes
	at, retries, ok := len(p.out), p.retries, false
	for try := 0; try < drawTries && !ok && p.steps > 0; try++ {
		p.steps--
		// Optional parts are the usual reason for a rejection, but sometimes one of them is needed.
		ok = p.drawOnce(n, (try == 0 && (lean || mustBeLean)) || try%4 == 3, try > 0)
		if ok && n.Accepts != nil && !p.lax && !n.Accepts(p.out[at:]) {
			ok, p.cause = false, n
		}
		if !ok {
			p.out, p.retries = p.out[:at], retries+1
		}
		if n.Accepts == nil && n.Kind != shape.Choice {
			break // its children have had their tries
		}
	}
	n.active--
	p.depth--
	p.retries, p.checks = retries, checks
	return ok
}

func (p *sampler) drawOnce(n *node, lean, again bool) bool {
	switch {
	case n.leaf != nil:
		p.out = n.leaf.append(p.g, p.out)
		return true
	case n.Kind == shape.Choice:
		return p.draw(p.choose(n, lean && !again), lean)
	}
	base := len(p.seen)
	var ok bool
	if n.Kind == shape.Array {
		ok = p.array(n, lean)
	} else {
		ok = p.object(n, lean)
	}
	p.seen = p.seen[:base]
	return ok
}

// choose returns one of the possible choices, by reservoir sampling. null has a quarter of the others' weight.
func (p *sampler) choose(n *node, cheapest bool) (chosen *node) {
	sum := 0
	for _, child := range n.children {
		if child.cost == impossible || (cheapest && child.cost >= n.cost) {
			continue
		}
		weight := 4
		if len(child.Literals) == 1 && child.Literals[0] == "null" {
			weight = 1
		}
		if sum += weight; chosen == nil || p.g.rng.IntN(sum) < weight {
			chosen = child
		}
	}
	return chosen
}

// count returns the number of items of an array or map: one to three, unless the schema requires otherwise.
func (p *sampler) count(n *node, lean bool) int {
	if lean || n.Min == n.Max {
		return int(n.Min)
	}
	least := max(n.Min, 1)
	if n.Kind == shape.Array {
		least = max(least, int64(len(n.children)))
	}
	return int(min(least+p.g.rng.Int64N(3), n.Max))
}

func (p *sampler) array(n *node, lean bool) bool {
	p.out = append(p.out, '[')
	base := len(p.seen)
	for i := range p.count(n, lean) {
		item, at := n.items, len(p.out)
		if i < len(n.children) {
			item = n.children[i]
		}
		p.separate('[')
		if (n.Unique && p.drawUnique(n, item, base, lean)) || (!n.Unique && p.draw(item, lean)) {
			continue
		}
		p.out = p.out[:at]
		if int64(i) < n.Min {
			return false
		}
		break
	}
	p.out = append(p.out, ']')
	return true
}

// separate appends a comma, unless the array or object has only just been opened.
func (p *sampler) separate(open byte) {
	if p.out[len(p.out)-1] != open {
		p.out = append(p.out, ',')
	}
}

// drawUnique is like draw, for a value that differs from those in p.seen[base:].
func (p *sampler) drawUnique(parent, n *node, base int, lean bool) bool {
	at := len(p.out)
	for try := 0; try < drawTries+8*(len(p.seen)-base) && p.draw(n, lean && try == 0); try++ {
		repeated := false
		for _, earlier := range p.seen[base:] {
			repeated = repeated || bytes.Equal(p.out[earlier[0]:earlier[1]], p.out[at:])
		}
		if !repeated || (p.lax && parent.Unique) {
			p.seen = append(p.seen, [2]int{at, len(p.out)})
			return true
		}
		p.out, p.cause = p.out[:at], parent
	}
	return false
}

func (p *sampler) object(n *node, lean bool) bool {
	p.out = append(p.out, '{')
	base := len(p.seen)
	var taken uint64 // the oneofs that have a field, modulo 64
	// In a retry, a share that varies lets constraints on the combination of fields be met.
	share := 0.8
	if p.retries > 0 {
		share = p.g.rng.Float64()
	}
	for i, f := range n.Fields {
		if f.Optional && (lean || !p.includes(n, i, share, &taken)) {
			continue
		}
		at := len(p.out)
		p.separate('{')
		p.out = append(p.out, n.names[i]...)
		if n.Max > 0 {
			p.seen = append(p.seen, [2]int{len(p.out) - len(n.names[i]), len(p.out) - 1})
		}
		if p.draw(n.children[i], lean) {
			continue
		}
		if !f.Optional {
			return false
		}
		p.out = p.out[:at]
		if n.Max > 0 {
			p.seen = p.seen[:len(p.seen)-1]
		}
	}
	for i := range p.count(n, lean) {
		at := len(p.out)
		p.separate('{')
		if p.drawUnique(n, n.keys, base, lean) {
			p.out = append(p.out, ':')
			if p.draw(n.items, lean) {
				continue
			}
		}
		p.out = p.out[:at]
		if int64(i) < n.Min {
			return false
		}
		break
	}
	p.out = append(p.out, '}')
	return true
}

// includes decides whether an object gets its optional field i. Each possible field of a oneof is equally likely.
func (p *sampler) includes(n *node, i int, share float64, taken *uint64) bool {
	group := n.Fields[i].OneOf
	if n.children[i].cost == impossible || (group > 0 && *taken>>(group%64)&1 != 0) {
		return false
	}
	if group == 0 {
		return p.g.rng.Float64() < share
	}
	left := 0
	for j := i; j < len(n.Fields); j++ {
		if n.Fields[j].OneOf == group && n.children[j].cost < impossible {
			left++
		}
	}
	if p.g.rng.IntN(left) > 0 {
		return false
	}
	*taken |= 1 << (group % 64)
	return true
}

// word is a JSON string of least to least + spread letters. Consonants and vowels alternate, so it compresses a little.
type word struct{ least, spread int }

func (p word) append(g *Values, dst []byte) []byte {
	const consonants, vowels = "bcdfghklmnprstvz", "aeio"
	dst = append(dst, '"')
	var bits uint64
	for i := range p.least + g.rng.IntN(p.spread+1) {
		if i%16 == 0 {
			bits = g.rng.Uint64()
		}
		letter := consonants[bits&15]
		if i%2 == 1 {
			letter = vowels[bits&3]
		}
		dst, bits = append(dst, letter), bits>>4
	}
	return append(dst, '"')
}

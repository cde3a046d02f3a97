package search

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"math"
	"slices"
)

// Cursor is the position of a search in all of its partitions. Its text form travels in URLs, so no broker keeps state
// for a search. It grants nothing: every step is authorized again.
type Cursor struct {
	TopicID   string // empty before the first step
	Backward  bool
	Following bool       // see Follow
	Undecoded bool       // as in Result, in any step
	Bytes     int64      // searched so far
	Skipped   int64      // offsets that were not searched
	Parts     []Position // sorted by partition
}

// Position is the position in one partition.
type Position struct {
	Range        // remains to be searched
	Origin int64 // where the search began, once the Range is resolved
}

// NewCursor returns the Cursor for searching the same range in each of the sorted partitions.
func NewCursor(partitions []int32, from, to int64, backward bool) *Cursor {
	c := &Cursor{Backward: backward}
	for _, p := range partitions {
		c.Parts = append(c.Parts, Position{Range: Range{p, from, to}, Origin: End})
	}
	return c
}

// Covered returns the offsets that have been searched in a partition. ok is false if its leader has not responded yet.
func (c *Cursor) Covered(p Position) (r Range, ok bool) {
	if c.Backward {
		return Range{p.Partition, p.To, p.Origin}, p.Origin >= 0
	}
	return Range{p.Partition, p.Origin, p.From}, p.Origin >= 0
}

// Progress returns the number of offsets searched and remaining. known is false until every leader has responded.
func (c *Cursor) Progress() (searched, remaining int64, known bool) {
	known = true
	for _, p := range c.Parts {
		r, ok := c.Covered(p)
		if known = known && ok; ok {
			searched, remaining = searched+max(r.To-r.From, 0), remaining+max(p.To-p.From, 0)
		}
	}
	return searched, remaining, known
}

// Pending returns the ranges that remain.
func (c *Cursor) Pending() (all []Range) {
	for _, p := range c.Parts {
		if p.Origin < 0 || !p.Done() {
			all = append(all, p.Range)
		}
	}
	return all
}

// Follow returns the backward search for the records that have arrived since this backward search began. If c itself
// follows and has not finished, the rest counts as Skipped: following shows the newest records, however fast they arrive.
func (c *Cursor) Follow() *Cursor {
	next := &Cursor{TopicID: c.TopicID, Backward: true, Following: true, Undecoded: c.Undecoded}
	if c.Following {
		_, remaining, _ := c.Progress()
		next.Bytes, next.Skipped = c.Bytes, c.Skipped+remaining
	}
	for _, p := range c.Parts {
		from := p.Origin
		if from < 0 && c.Following { // its leader did not respond
			from = p.From
		}
		next.Parts = append(next.Parts, Position{Range{p.Partition, from, End}, End})
	}
	return next
}

// Advance applies the leaders' results of one step, and returns the first n matches. It moves past only those.
func (c *Cursor) Advance(results []*Result, n int) []Record {
	var parts []*Part
	for _, r := range results {
		c.Bytes, c.TopicID, c.Undecoded = c.Bytes+r.Bytes, r.TopicID, c.Undecoded || r.Undecoded
		for i := range r.Parts {
			parts = append(parts, &r.Parts[i])
		}
	}
	slices.SortFunc(parts, func(a, b *Part) int { return int(a.Rest.Partition - b.Rest.Partition) })
	records := merge(parts, n, c.Backward)
	for _, part := range parts {
		i, ok := slices.BinarySearchFunc(c.Parts, part.Rest.Partition, func(p Position, n int32) int { return int(p.Partition - n) })
		if !ok || !part.Rest.resolved() || part.Err != "" && part.Rest == part.Began {
			continue
		}
		p := &c.Parts[i]
		if p.Origin < 0 {
			if p.Origin = part.Began.From; c.Backward {
				p.Origin = part.Began.To
			}
		}
		p.Range = part.Rest
		for _, r := range part.Skipped {
			c.Skipped += r.To - r.From
		}
	}
	return records
}

// String returns the text form: URL-safe base64 of varints.
//
//	backward | following | undecoded | bytes | skipped | length of the topic ID | topic ID | { partition | from | to-from | origin-from }
func (c *Cursor) String() string {
	var b []byte
	put := func(all ...int64) {
		for _, n := range all {
			b = binary.AppendVarint(b, n)
		}
	}
	flag := map[bool]int64{true: 1}
	put(flag[c.Backward], flag[c.Following], flag[c.Undecoded], c.Bytes, c.Skipped, int64(len(c.TopicID)))
	b = append(b, c.TopicID...)
	for _, p := range c.Parts {
		put(int64(p.Partition), p.From, p.To-p.From, p.Origin-p.From)
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// ErrCursor means that a cursor's text is invalid.
var ErrCursor = errors.New("the search position in the address is invalid; start the search again")

// ParseCursor reverses String. Errors: ErrCursor.
func ParseCursor(text string) (*Cursor, error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	valid := err == nil
	get := func() int64 {
		v, n := binary.Varint(b)
		if n <= 0 {
			valid, b = false, nil
			return 0
		}
		b = b[n:]
		return v
	}
	c := &Cursor{Backward: get() != 0, Following: get() != 0, Undecoded: get() != 0, Bytes: get(), Skipped: get()}
	size := get()
	if !valid || size < 0 || size > int64(len(b)) || c.Bytes < 0 || c.Skipped < 0 {
		return nil, ErrCursor
	}
	c.TopicID, b = string(b[:size]), b[size:]
	for last := int64(-1); len(b) > 0; {
		partition, from := get(), get()
		p := Position{Range{int32(partition), from, from + get()}, from + get()}
		if !valid || partition <= last || partition > math.MaxInt32 || min(p.From, p.To, p.Origin) < AtTime {
			return nil, ErrCursor
		}
		c.Parts, last = append(c.Parts, p), partition
	}
	return c, nil
}

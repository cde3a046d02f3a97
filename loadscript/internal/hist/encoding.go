package hist

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// A histogram is encoded as its nonzero counts, in varints. That takes a few hundred bytes and loses nothing (H4).
//
//	clamped | { distance from the previous index, from 1 | count }*

var errCorrupt = errors.New("hist: corrupt histogram")

var base64Encoding = base64.RawStdEncoding

// MarshalBinary never fails.
func (h *Histogram) MarshalBinary() ([]byte, error) {
	out := binary.AppendUvarint(nil, uint64(h.clamped))
	last := -1
	for i, n := range h.hdr.Export().Counts {
		if n > 0 {
			out = binary.AppendUvarint(binary.AppendUvarint(out, uint64(i-last)), uint64(n))
			last = i
		}
	}
	return out, nil
}

// UnmarshalBinary decodes the output of MarshalBinary. It allocates one histogram, whatever the input.
func (h *Histogram) UnmarshalBinary(b []byte) error {
	next := func() (v uint64, ok bool) {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > 1<<62 {
			return 0, false
		}
		b = b[n:]
		return v, true
	}
	clamped, ok := next()
	if !ok {
		return errCorrupt
	}
	s := New().hdr.Export()
	for at := -1; len(b) > 0; {
		gap, ok := next()
		n, ok2 := next()
		if !ok || !ok2 || gap == 0 || gap > uint64(len(s.Counts)-1-at) {
			return errCorrupt
		}
		at += int(gap)
		s.Counts[at] = int64(n)
	}
	if err := s.Validate(); err != nil {
		return fmt.Errorf("%w: %w", errCorrupt, err)
	}
	h.hdr, h.clamped = hdrhistogram.Import(s), int64(clamped)
	return nil
}

// SeriesState is the serializable content of a series.
type SeriesState struct {
	Slots []*Histogram `json:"slots"`
	Parts []PartState  `json:"parts,omitempty"`
}

// PartState is the serializable content of a part.
type PartState struct {
	Whole *Histogram         `json:"whole"`
	Slots map[int]*Histogram `json:"slots,omitempty"`
}

// SecondState is the serializable content of one folded second.
type SecondState struct {
	All   *Histogram   `json:"all"`
	Parts []*Histogram `json:"parts,omitempty"`
}

// MarshalText encodes the histogram in base64, for JSON.
func (h *Histogram) MarshalText() ([]byte, error) {
	b, err := h.MarshalBinary()
	return base64Encoding.AppendEncode(nil, b), err
}

// UnmarshalText reads what MarshalText wrote.
func (h *Histogram) UnmarshalText(text []byte) error {
	b, err := base64Encoding.AppendDecode(nil, text)
	if err != nil {
		return fmt.Errorf("%w: %w", errCorrupt, err)
	}
	return h.UnmarshalBinary(b)
}

// State returns everything folded so far. It shares its histograms with the series.
func (s *Series) State() SeriesState {
	out := SeriesState{Slots: s.slots}
	for _, p := range s.parts {
		out.Parts = append(out.Parts, PartState{Whole: p.whole, Slots: p.slots})
	}
	return out
}

// SecondState returns the last folded second. It is valid until the next Fold.
func (s *Series) SecondState() SecondState {
	out := SecondState{All: s.second}
	for _, p := range s.parts {
		out.Parts = append(out.Parts, p.second)
	}
	return out
}

var errShape = errors.New("hist: the series do not have the same slots and parts")

// Add merges another process's state into a series with the same slots and parts.
func (s *Series) Add(from SeriesState) error {
	if len(from.Slots) != len(s.slots) || len(from.Parts) != len(s.parts) {
		return errShape
	}
	for i, h := range from.Slots {
		if h != nil && h.hdr != nil {
			s.slots[i].Merge(h)
		}
	}
	for i, p := range from.Parts {
		if p.Whole != nil && p.Whole.hdr != nil {
			s.parts[i].whole.Merge(p.Whole)
		}
		for slot, h := range p.Slots {
			if own := s.parts[i].slots[slot]; own != nil && h != nil && h.hdr != nil {
				own.Merge(h)
			}
		}
	}
	return nil
}

// Replay replaces Fold for a second that other processes recorded: it makes their sum the last second. The slots do not
// change.
func (s *Series) Replay(seconds ...SecondState) (Summary, error) {
	s.second.Reset()
	for _, p := range s.parts {
		p.second.Reset()
	}
	for _, from := range seconds {
		if len(from.Parts) != len(s.parts) {
			return Summary{}, errShape
		}
		if from.All != nil && from.All.hdr != nil {
			s.second.Merge(from.All)
		}
		for i, h := range from.Parts {
			if h != nil && h.hdr != nil {
				s.parts[i].second.Merge(h)
			}
		}
	}
	return s.second.Summary(), nil
}

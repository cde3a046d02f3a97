package hist

// Part is the subset of a series that some of its recorders recorded, such as one topic's. It adds no cost per record.
// Histograms are large, so a part keeps one only for selected slots.
type Part struct {
	second *Histogram
	whole  *Histogram         // all slots but slot 0, the warm-up
	slots  map[int]*Histogram // the selected slots
}

// Part adds a part that keeps the given slots separately. Call it before the first Fold.
func (s *Series) Part(slots ...int) *Part {
	p := newPart(slots)
	s.parts = append(s.parts, &p)
	return &p
}

func newPart(slots []int) Part {
	p := Part{second: New(), whole: New(), slots: map[int]*Histogram{}}
	for _, i := range slots {
		p.slots[i] = New()
	}
	return p
}

func (p *Part) next() {
	if p.second.Count() > 0 {
		p.second.Reset()
	}
}

func (p *Part) add(slot int, h *Histogram) {
	p.second.Merge(h)
	if slot > 0 {
		p.whole.Merge(h)
	}
	if own := p.slots[slot]; own != nil {
		own.Merge(h)
	}
}

// Second is like Series.Second.
func (p *Part) Second() *Histogram { return p.second }

// Whole returns the read-only histogram of all slots but slot 0.
func (p *Part) Whole() *Histogram { return p.whole }

// Slot returns the histogram of a selected slot, or nil.
func (p *Part) Slot(i int) *Histogram { return p.slots[i] }

package script

import "slices"

// sources holds the loaded files by display name.
type sources struct {
	files map[string]*source
	order []string // names in load order
}

func (s *sources) add(src *source) {
	s.files[src.name] = src
	s.order = append(s.order, src.name)
}

// rank returns a file's load order; the main script is first.
func (s *sources) rank(name string) int { return slices.Index(s.order, name) }

// locate fills in the diagnostic's position, source line and caret.
func (s *sources) locate(d *Diagnostic, sp span) {
	d.Pos, d.Width = sp.pos, max(sp.width, 1)
	if src := s.files[sp.pos.File]; src != nil {
		d.Source = src.line(sp.pos.Line)
	}
}

package wire

import "github.com/streambus/streambus/wire/prim"

// Generated is a message whose first array is produced while it is encoded, so that its elements take no memory. It
// cannot be decoded.
type Generated struct {
	Message             // its first array must have one element
	Len     int         // of the encoded array
	Set     func(i int) // turns that element into the i-th; each Measure or Append calls it for all
}

func (g *Generated) visit(v *visitor) {
	v.generated = g
	g.Message.visit(v)
}

// generateArray encodes the array of v.generated.
func generateArray[T any](v *visitor, element *T, each func(*T, *visitor)) {
	g := v.generated
	v.generated = nil // the element may have arrays of its own
	v.dst = prim.AppendLen(v.dst, g.Len, v.flexible)
	for i := range g.Len {
		g.Set(i)
		each(element, v)
		if v.measuring {
			v.discard()
		}
	}
}

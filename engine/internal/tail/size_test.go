package tail

import "testing"

func TestIgnoredLagDoesNotGrowTheCache(t *testing.T) {
	c := New(make([]byte, 16*8), 8, nil)
	c.SetMinimum(4 * 8)
	c.IgnoreLag()
	var refs []Ref
	for i := range 32 {
		held, by, _ := c.Hold(make([]byte, 8))
		refs = append(refs, by.Ref(held))
		by.Release()
		var p Pinned
		p.Pin(refs[max(i-3, 0)])
		p.Release()
	}
	if c.Used() != 4*8 {
		t.Errorf("the cache holds %d bytes", c.Used())
	}
}

package txn

import "testing"

// BenchmarkAdmit measures the extra cost of a transactional produce request.
func BenchmarkAdmit(b *testing.B) {
	r := new(fakeEnv)
	c, err := Open(r.options())
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	self, _ := c.InitProducerID("id", 600_000, None, "").Wait(b.Context())
	if a, _ := c.AddPartitions("id", self.Producer, tps(0, 1), 0).Wait(b.Context()); a.Err != nil {
		b.Fatal(a.Err)
	}
	parts := tps(0)
	b.ReportAllocs()
	for b.Loop() {
		if a, err := c.Admit("id", self.Producer, parts, true).Wait(b.Context()); err != nil || a.Errs[0] != nil {
			b.Fatal(a, err)
		}
	}
}

package sweep

import (
	"flag"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/golden"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

func TestText(t *testing.T) {
	t.Parallel()
	a, b := (&model{limit: 1500, spoil: slow}).variant(), (&model{limit: 2500, spoil: busy}).variant()
	a.Name, b.Name = "linger=0ms acks=all", "linger=20ms acks=all"
	s := sweepOf(t, t.Context(), Options{Rates: []float64{1000, 2000, 4000}, Repeat: 6}, a, b)
	s.opts.Dir = "out"
	golden.Terminal(t, "sweep", *rewrite, s.summaryText)
}

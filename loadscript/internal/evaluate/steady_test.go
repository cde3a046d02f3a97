package evaluate

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestStability(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	series := func(f func(i int) float64) (list []point) {
		for i := range 60 {
			list = append(list, point{time.Duration(i+1) * time.Second, time.Second, f(i)})
		}
		return list
	}
	for name, c := range map[string]struct {
		samples []point
		over    time.Duration
		within  float64
		want    bool
	}{
		"flat":               {series(func(int) float64 { return 1000 }), 30 * time.Second, 1e-9, true},
		"a little noise":     {series(func(int) float64 { return 1000 + 10*rng.Float64() }), 30 * time.Second, 0.02, true},
		"creeps":             {series(func(i int) float64 { return 1000 + 2*float64(i) }), 30 * time.Second, 0.04, false},
		"creeps, allowed":    {series(func(i int) float64 { return 1000 + 2*float64(i) }), 30 * time.Second, 0.06, true},
		"swings":             {series(func(i int) float64 { return 1000 + 50*float64(i%2) }), 30 * time.Second, 0.02, false},
		"settled after 20 s": {series(func(i int) float64 { return 1000 + max(0, 20-float64(i))*100 }), 30 * time.Second, 0.01, true},
		"and seen too long":  {series(func(i int) float64 { return 1000 + max(0, 20-float64(i))*100 }), 50 * time.Second, 0.01, false},
		"too short":          {series(func(int) float64 { return 1000 }), 61 * time.Second, 0.5, false},
		"two samples":        {series(func(int) float64 { return 1000 }), 2 * time.Second, 0.5, false},
		"nothing happens":    {series(func(int) float64 { return 0 }), 30 * time.Second, 0.02, true},
		"none":               {nil, time.Second, 1, false},
	} {
		if l := stabilityOf(c.samples, c.over); l.within(c.within) != c.want {
			t.Errorf("%s: %+v within %v is not %t", name, l, c.within, c.want)
		}
	}
}

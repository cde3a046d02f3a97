package script

import (
	"fmt"
	"math"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
	"github.com/streambus/streambus/loadscript/internal/script/curve"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

func buildCurve(c *call) (any, error) {
	name, n := arg[string](c, "path"), arg[int](c, "stages")
	bad := func(param, msg string) (any, error) {
		c.reject(param, msg, "", c.table.Example)
		return stageList(c, nil), nil
	}
	src, err := c.s.dir.content(name)
	if err == nil {
		src, err = inputfile.Text(src, maxPoolBytes)
	}
	var points []curve.Point
	var note string
	if err == nil {
		points, note, err = curve.Parse(src, curve.Options{Column: arg[string](c, "column"), Scaled: c.has("duration")})
	}
	if err != nil {
		return bad("path", fmt.Sprintf("%q: %v", diag.Clip(name, 60), err))
	}
	length, peak := points[len(points)-1].At, 0.0
	for _, p := range points {
		peak = max(peak, p.Rate)
	}
	timeScale, rateScale := 1.0, 1.0
	if c.has("duration") {
		timeScale = float64(c.positive("duration")) / float64(length)
	}
	if c.has("peak") {
		top := arg[units.Rate](c, "peak")
		switch {
		case top.Bytes:
			return bad("peak", "must be in records per second, like the file")
		case peak == 0:
			return bad("peak", "the file has no rate above 0, so it has no peak")
		}
		rateScale = top.PerSecond / peak
	}
	points = simplify(points, n+1)
	var stages []stage
	var end time.Duration // running total, so rounding errors do not accumulate
	for i, p := range points[1:] {
		before := points[i]
		length := max(time.Duration(float64(p.At)*timeScale).Round(time.Millisecond)-end, time.Millisecond)
		end += length
		from := units.Rate{PerSecond: before.Rate * rateScale}
		stages = append(stages, stage{
			kind: "ramp", name: fmt.Sprintf("curve-%d", i+1), duration: length,
			from: &from, rate: units.Rate{PerSecond: p.Rate * rateScale},
		})
	}
	if note != "" {
		stages[0].note = diag.Clip(name, 60) + ": " + note
	}
	return stageList(c, stages), nil
}

// simplify approximates the curve with at most n points. It repeatedly adds the point farthest from the current
// polyline (Douglas-Peucker), which preserves the highest peaks.
func simplify(points []curve.Point, n int) []curve.Point {
	if len(points) <= n {
		return points
	}
	type gap struct {
		lo, hi, worst int
		off           float64
	}
	measure := func(lo, hi int) gap {
		g := gap{lo: lo, hi: hi, worst: -1}
		a, b := points[lo], points[hi]
		for i := lo + 1; i < hi; i++ {
			line := a.Rate + (b.Rate-a.Rate)*float64(points[i].At-a.At)/float64(b.At-a.At)
			if off := math.Abs(points[i].Rate - line); off > g.off {
				g.off, g.worst = off, i
			}
		}
		return g
	}
	gaps := []gap{measure(0, len(points)-1)}
	for len(gaps)+1 < n {
		at := 0
		for i := range gaps {
			if gaps[i].off > gaps[at].off {
				at = i
			}
		}
		g := gaps[at]
		if g.worst < 0 {
			break // the polyline is exact
		}
		gaps = append(gaps, gap{})
		copy(gaps[at+2:], gaps[at+1:])
		gaps[at], gaps[at+1] = measure(g.lo, g.worst), measure(g.worst, g.hi)
	}
	out := []curve.Point{points[0]}
	for _, g := range gaps {
		out = append(out, points[g.hi])
	}
	return out
}

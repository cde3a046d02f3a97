package script

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/script/diag"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// point is one sample of a recorded rate curve.
type point struct {
	at   time.Duration
	rate float64 // records per second
}

// maxCurveRows limits a CSV file; a month at one row per minute has 43,200.
const maxCurveRows = 100_000

func buildCurve(c *call) (any, error) {
	name, n := arg[string](c, "path"), arg[int](c, "stages")
	bad := func(param, msg string) (any, error) {
		c.reject(param, msg, "", c.table.Example)
		return stageList(c, nil), nil
	}
	src, err := c.s.dir.content(name)
	var points []point
	if err == nil {
		points, err = parseCurve(src)
	}
	if err != nil {
		return bad("path", fmt.Sprintf("%q: %v", diag.Clip(name, 60), err))
	}
	length, peak := points[len(points)-1].at, 0.0
	for _, p := range points {
		peak = max(peak, p.rate)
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
		length := max(time.Duration(float64(p.at)*timeScale).Round(time.Millisecond)-end, time.Millisecond)
		end += length
		from := units.Rate{PerSecond: before.rate * rateScale}
		stages = append(stages, stage{
			kind: "ramp", name: fmt.Sprintf("curve-%d", i+1), duration: length,
			from: &from, rate: units.Rate{PerSecond: p.rate * rateScale},
		})
	}
	return stageList(c, stages), nil
}

// parseCurve reads rows of time and rate. Times are increasing durations, clock times, seconds or timestamps, taken
// relative to the first. A first row that does not parse is a header.
func parseCurve(raw []byte) (points []point, err error) {
	table := csv.NewReader(bytes.NewReader(text.ToUTF8(raw)))
	table.FieldsPerRecord, table.TrimLeadingSpace, table.ReuseRecord = -1, true, true
	table.Comment = '#'
	var first time.Duration
	for row := 1; ; row++ {
		cells, err := table.Read()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("is not valid CSV: %w", err)
		}
		if len(cells) < 2 {
			return nil, fmt.Errorf("row %d has no second column: want a time and a rate, such as 00:05,1200", row)
		}
		at, okAt := curveTime(cells[0])
		rate, okRate := curveRate(cells[1])
		if !okAt || !okRate {
			if row == 1 {
				continue
			}
			return nil, fmt.Errorf("row %d, %q: want a time and a rate, such as 00:05,1200", row, diag.Clip(strings.Join(cells[:2], ","), 60))
		}
		if len(points) == 0 {
			first = at
		} else if at-first <= points[len(points)-1].at {
			return nil, fmt.Errorf("row %d, %q: times must increase", row, diag.Clip(cells[0], 40))
		}
		if len(points) == maxCurveRows {
			return nil, fmt.Errorf("has more than %d rows", maxCurveRows)
		}
		points = append(points, point{at - first, rate})
	}
	if len(points) < 2 {
		return nil, fmt.Errorf("has %d rows with a time and a rate: want at least two", len(points))
	}
	return points, nil
}

func curveTime(s string) (time.Duration, bool) {
	s = strings.TrimSpace(s)
	if d, err := units.ParseDuration(s); err == nil {
		return d, true
	}
	if v, err := strconv.ParseFloat(s, 64); err == nil && v >= 0 && v < 1e11 { // seconds since any epoch
		return time.Duration(v * float64(time.Second)), v < math.MaxInt64/1e9
	}
	for _, layout := range []string{"15:04", "15:04:05", time.RFC3339, "2006-01-02 15:04", "2006-01-02 15:04:05"} {
		if t, err := time.Parse(layout, s); err == nil {
			if t.Year() == 0 {
				t = t.AddDate(1970, 0, 0)
			}
			return time.Duration(t.Unix()) * time.Second, true
		}
	}
	return 0, false
}

func curveRate(s string) (float64, bool) {
	s = strings.TrimSpace(s)
	if v, err := strconv.ParseFloat(s, 64); err == nil {
		return v, v >= 0 && v < 1e12
	}
	r, err := units.ParseRate(s)
	return r.PerSecond, err == nil && !r.Bytes
}

// simplify approximates the curve with at most n points. It repeatedly adds the point farthest from the current
// polyline (Douglas-Peucker), which preserves the highest peaks.
func simplify(points []point, n int) []point {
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
			line := a.rate + (b.rate-a.rate)*float64(points[i].at-a.at)/float64(b.at-a.at)
			if off := math.Abs(points[i].rate - line); off > g.off {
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
	out := []point{points[0]}
	for _, g := range gaps {
		out = append(out, points[g.hi])
	}
	return out
}

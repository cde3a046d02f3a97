package web

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/console/observe"
)

// A chart is a time series plot, for the block "chart". assets/charts.js draws it.
type chart struct {
	ID, Title string
	Unit      string // "B/s", "s", "%", or "" for a count
	End       time.Time
	Step      time.Duration
	Lines     []line
}

// ranges are the periods that charts can show, by the value of the parameter range. The first is the default.
var ranges = []string{"5m", "15m", "1h"}

// Range returns the selected one of ranges, for the block "ranges".
func (r *request) Range() string { return ranges[max(slices.Index(ranges, r.Param("range")), 0)] }

// window returns the selected period, with no more points than a chart can show.
func (r *request) window() observe.Window {
	length, _ := time.ParseDuration(r.Range()) // all ranges are valid
	return observe.Window{Length: length, Points: 240}
}

// A line is one series of a chart. Its last value is at the chart's end. A negative value is a gap.
type line struct {
	Label  string
	Values samples
}

type samples []float32 // converts from observe.Series

// MarshalJSON keeps three significant digits, which is all that a plot shows.
func (s samples) MarshalJSON() ([]byte, error) {
	out := []byte{'['}
	for i, v := range s {
		if i > 0 {
			out = append(out, ',')
		}
		if f := float64(v); !(f >= 0) || math.IsInf(f, 0) {
			out = append(out, "null"...)
		} else {
			out = append(out, strings.Replace(strconv.FormatFloat(f, 'g', 3, 32), "e+0", "e", 1)...)
		}
	}
	return append(out, ']'), nil
}

// JSON returns the chart for its data-chart attribute.
func (c chart) JSON() (string, error) {
	b, err := json.Marshal(map[string]any{"unit": c.Unit, "end": c.End.Unix(), "step": c.Step.Seconds(), "lines": c.Lines})
	return string(b), err
}

// Sparkline returns an SVG path in a box of 100 by 20, for the block "sparkline".
func (s samples) Sparkline() string {
	for len(s) > 0 && !(s[0] >= 0) { // from before the broker or the topic existed
		s = s[1:]
	}
	var top float32
	for _, v := range s {
		if v > top {
			top = v
		}
	}
	var path strings.Builder
	pen := 'M'
	for i, v := range s {
		if !(v >= 0) {
			pen = 'M'
			continue
		}
		fmt.Fprintf(&path, "%c%d %.0f", pen, i*100/max(len(s)-1, 1), 19-18*v/max(top, math.SmallestNonzeroFloat32))
		pen = 'L'
	}
	return path.String()
}

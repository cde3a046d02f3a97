package curve

import (
	"fmt"
	"slices"
	"time"
)

// Point is one sample of a curve.
type Point struct {
	At   time.Duration // since the first point
	Rate float64       // records per second
}

// Options says what the caller knows about a file.
type Options struct {
	Column string // the rate column's header, or its number from 1; "": the one after the time
	Scaled bool   // the caller scales the curve to a duration, so the unit of numeric times does not matter
}

// Parse returns at least two points in time order. note names the rate columns that it did not use, if there are any.
// Rows without a rate are gaps in the recording and are skipped.
func Parse(text []byte, opts Options) (points []Point, note string, err error) {
	t, err := readTable(text)
	if err != nil {
		return nil, "", err
	}
	t.putTimeFirst()
	timeColumn, err := t.timeColumn(opts.Column != "")
	if err != nil {
		return nil, "", err
	}
	rateColumn, note, err := t.rateColumn(timeColumn, opts.Column)
	if err != nil {
		return nil, "", err
	}
	t.rows = slices.DeleteFunc(t.rows, func(r row) bool { return isGap(r.cell(rateColumn)) })
	if len(t.rows) < 2 {
		return nil, "", fmt.Errorf("has %d rows with a time and a rate: want at least two", len(t.rows))
	}
	times, err := t.times(timeColumn, opts.Scaled)
	if err != nil {
		return nil, "", err
	}
	rates, err := t.rates(rateColumn)
	if err != nil {
		return nil, "", err
	}
	if times[1] < times[0] && times[len(times)-1] < times[0] { // newest first
		slices.Reverse(times)
		slices.Reverse(rates)
		slices.Reverse(t.rows)
	}
	for i, at := range times {
		if i > 0 && at <= times[i-1] {
			return nil, "", t.rows[i].errorf(timeColumn, "times must increase: sort the rows, and keep one row per time")
		}
		if at-times[0] < 0 { // overflow
			return nil, "", t.rows[i].errorf(timeColumn, "is too long after the first row")
		}
		points = append(points, Point{at - times[0], rates[i]})
	}
	return points, note, nil
}

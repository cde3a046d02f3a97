package units

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"time"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"
)

// A Rate is also the value of per_second(…). Intermediate results may be negative; Unpack rejects them.
var (
	_ starlark.TotallyOrdered = Rate{}
	_ starlark.HasBinary      = Rate{}
)

// String formats r in script syntax, without rounding.
func (r Rate) String() string {
	unit := "/s"
	if r.Bytes {
		unit = "B/s"
	}
	return strconv.FormatFloat(r.PerSecond, 'f', -1, 64) + unit
}

// Type is the name that scripts see.
func (r Rate) Type() string { return "rate" }

// Freeze does nothing: a Rate is immutable.
func (r Rate) Freeze() {}

// Truth is false for zero.
func (r Rate) Truth() starlark.Bool { return r.PerSecond != 0 }

// Hash lets a Rate be a dict key.
func (r Rate) Hash() (uint32, error) { return starlark.Float(r.PerSecond).Hash() }

// Cmp orders rates of the same unit.
func (r Rate) Cmp(y starlark.Value, _ int) (int, error) {
	o := y.(Rate)
	return cmp.Compare(r.PerSecond, o.PerSecond), r.sameUnit(o)
}

func (r Rate) sameUnit(o Rate) error {
	if r.Bytes != o.Bytes {
		return fmt.Errorf("%s and %s have different units: one counts records, the other bytes", r, o)
	}
	return nil
}

// Binary implements rate ± rate, rate / rate, rate * number, rate / number, and rate * dur, which is a whole number.
func (r Rate) Binary(op syntax.Token, y starlark.Value, side starlark.Side) (starlark.Value, error) {
	number, isNumber := starlark.AsFloat(y)
	_, isString := y.(starlark.String)
	if o, ok := y.(Rate); ok {
		return r.withRate(op, o)
	}
	if d, ok := y.(Dur); ok && op == syntax.STAR {
		return starlark.NumberToInt(starlark.Float(math.Round(r.PerSecond * time.Duration(d).Seconds())))
	}
	switch {
	case isNumber && op == syntax.STAR:
		return r.with(r.PerSecond * number)
	case isNumber && op == syntax.SLASH && side == starlark.Left:
		return r.with(r.PerSecond / number)
	case (isNumber || isString) && (op == syntax.PLUS || op == syntax.MINUS):
		return nil, fmt.Errorf("only rates can be added to rates: write per_second(%s)", y)
	}
	return nil, nil
}

func (r Rate) withRate(op syntax.Token, o Rate) (starlark.Value, error) {
	if err := r.sameUnit(o); err != nil {
		return nil, err
	}
	switch op {
	case syntax.PLUS:
		return r.with(r.PerSecond + o.PerSecond)
	case syntax.MINUS:
		return r.with(r.PerSecond - o.PerSecond)
	case syntax.SLASH:
		return starlark.Binary(op, starlark.Float(r.PerSecond), starlark.Float(o.PerSecond))
	}
	return nil, nil
}

// with returns a rate in r's unit.
func (r Rate) with(perSecond float64) (starlark.Value, error) {
	if math.IsNaN(perSecond) || math.Abs(perSecond) > maxSize {
		return nil, fmt.Errorf("the result is not a valid rate: %s was divided by zero, or is too high", r)
	}
	return Rate{PerSecond: perSecond, Bytes: r.Bytes}, nil
}

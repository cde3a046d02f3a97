package units

import (
	"fmt"
	"strconv"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
)

// Unpack implements starlark.Unpacker.
func (s *Size) Unpack(v starlark.Value) error {
	switch v := v.(type) {
	case starlark.String:
		return assign(s, string(v), parseSize)
	case starlark.Int:
		n, ok := v.Int64()
		if !ok || n < 0 || n > maxSize {
			return fmt.Errorf("%s is not a valid size", v)
		}
		*s = Size(n)
		return nil
	}
	return WrongType(v, WantSize)
}

// Unpack implements starlark.Unpacker.
func (r *Rate) Unpack(v starlark.Value) error {
	if text, ok := v.(starlark.String); ok {
		return assign(r, string(text), parseRate)
	}
	if given, ok := v.(Rate); ok {
		if given.PerSecond < 0 {
			return fmt.Errorf("%s is negative", given)
		}
		*r = given
		return nil
	}
	f, ok := starlark.AsFloat(v)
	if !ok {
		return WrongType(v, WantRate)
	}
	if !(f >= 0 && f <= plan.MaxRate) {
		return fmt.Errorf("%s is not a valid rate: it must be between 0/s and %s", v, plan.FormatRate(plan.MaxRate))
	}
	*r = Rate{PerSecond: f}
	return nil
}

// Unpack implements starlark.Unpacker.
func (p *Percent) Unpack(v starlark.Value) error {
	if text, ok := v.(starlark.String); ok {
		return assign(p, string(text), parsePercent)
	}
	f, ok := starlark.AsFloat(v)
	if !ok {
		return WrongType(v, WantPercent)
	}
	if !(f >= 0 && f <= 1) {
		e := &Error{Text: v.String(), Reason: "is not a fraction between 0 and 1", Want: WantPercent, Bare: true}
		if f > 1 && f <= 100 {
			e.Suggest = strconv.FormatFloat(f, 'g', -1, 64) + "%"
		}
		return e
	}
	*p = Percent(f)
	return nil
}

// Unpack implements starlark.Unpacker.
func (c *Count) Unpack(v starlark.Value) error {
	switch v := v.(type) {
	case starlark.String:
		return assign(c, string(v), parseCount)
	case starlark.Int:
		n, ok := v.Int64()
		if !ok || n < 0 || n > 1<<53 {
			return fmt.Errorf("%s is out of range", v)
		}
		*c = Count(n)
		return nil
	}
	return WrongType(v, WantCount)
}

// assign parses text into *dst. It avoids returning a nil *Error as a non-nil error.
func assign[T any](dst *T, text string, parse func(string) (T, *Error)) error {
	v, err := parse(text)
	if err != nil {
		return err
	}
	*dst = v
	return nil
}

// TypeError is a value of the wrong type.
type TypeError struct {
	want string
	got  starlark.Value
}

// Error names the expected and the actual value.
func (e *TypeError) Error() string {
	return fmt.Sprintf("must be %s, not %s", e.want, Describe(e.got))
}

// WrongType returns a *TypeError; want describes the expected value.
func WrongType(v starlark.Value, want string) error {
	return &TypeError{want: want, got: v}
}

// Describe names a value in an error: its type, and the value itself if that is short.
func Describe(v starlark.Value) string {
	switch v := v.(type) {
	case starlark.NoneType:
		return "None"
	case starlark.Int, starlark.Float:
		return "the number " + diag.Clip(v.String(), 24)
	case starlark.String:
		return "the string " + diag.Clip(strconv.Quote(string(v)), 60)
	case starlark.Bool:
		return v.String()
	case *starlark.Builtin:
		return fmt.Sprintf("the function %s (call it: %s(…))", v.Name(), v.Name())
	case *starlark.Function:
		return fmt.Sprintf("the function %s (call it: %s(…))", v.Name(), v.Name())
	case CallResult:
		return fmt.Sprintf("the result of %s(…)", v.Callee())
	}
	return "a " + v.Type()
}

// CallResult is a value that Describe names by the function that returned it.
type CallResult interface {
	starlark.Value
	Callee() string
}

package gen

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// directives are those of strftime, as layouts of package time. %f and %L, the fractions of Python and Ruby, have none.
var directives = map[byte]string{
	'Y': "2006", 'y': "06", 'm': "01", 'd': "02", 'e': "_2", 'j': "002", 'H': "15", 'I': "03", 'p': "PM", 'M': "04", 'S': "05",
	'b': "Jan", 'B': "January", 'a': "Mon", 'A': "Monday", 'z': "-0700", 'Z': "MST", 'F': time.DateOnly, 'T': time.TimeOnly,
}

// compileTime compiles a format of gen.now. The empty one is RFC 3339 with microseconds, always 27 bytes.
func compileTime(format string) (part, error) {
	if unit, ok := plan.UnixUnits[format]; ok {
		return unixTime(unit), nil
	}
	if format == "" {
		return layout("2006-01-02T15:04:05.000000Z"), nil
	}
	if !strings.Contains(format, "%") {
		return nil, fmt.Errorf(`%.40q is not a time format: use "unix", "unix_ms", "unix_us", "unix_ns", `+
			`or strftime directives as in "%%Y-%%m-%%d %%H:%%M:%%S"`, format)
	}
	var l list
	for {
		text, rest, found := strings.Cut(format, "%")
		l = append(l, literal(text))
		switch {
		case !found:
			return join(l), nil
		case rest == "":
			return nil, fmt.Errorf("the format ends in %%: write %%%% for a percent sign")
		case rest[0] == '%':
			l = append(l, literal("%"))
		case rest[0] == 'f':
			l = append(l, fraction(6))
		case rest[0] == 'L':
			l = append(l, fraction(3))
		case directives[rest[0]] != "":
			l = append(l, layout(directives[rest[0]]))
		default:
			return nil, fmt.Errorf("%%%.1s is not supported: use %% with one of Y y m d e j H I p M S f L b B a A z Z F T", rest)
		}
		format = rest[1:]
	}
}

// CheckTimeFormat returns why gen.now does not accept a format, or nil.
func CheckTimeFormat(format string) error {
	_, err := compileTime(format)
	return err
}

// layout is the record's time in UTC.
type layout string

func (p layout) append(g *Values, dst []byte) []byte {
	return time.Unix(0, g.nowNs).UTC().AppendFormat(dst, string(p))
}

// unixTime is the record's time, as a count of its unit.
type unixTime time.Duration

func (p unixTime) append(g *Values, dst []byte) []byte {
	return strconv.AppendInt(dst, g.nowNs/int64(p), 10)
}

// fraction is that many digits of the time's fraction of a second.
type fraction int

func (p fraction) append(g *Values, dst []byte) []byte {
	unit, nanos := int64(time.Second), int64(time.Unix(0, g.nowNs).Nanosecond())
	for range p {
		unit /= 10
		dst = append(dst, byte('0'+nanos/unit%10))
	}
	return dst
}

// shiftedTime is the record's time plus an offset.
type shiftedTime struct {
	format  part
	offsets *plan.Timestamps
	draw    func() time.Duration // nil until the first value, which brings the random source
}

func (p *shiftedTime) append(g *Values, dst []byte) []byte {
	if p.draw == nil {
		p.draw = eventTimes(p.offsets, g.rng)
	}
	nowNs := g.nowNs
	g.nowNs += int64(p.draw())
	dst = p.format.append(g, dst)
	g.nowNs = nowNs
	return dst
}

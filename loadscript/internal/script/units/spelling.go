package units

import (
	"regexp"
	"strings"
)

// lenient also accepts unambiguous informal spellings: "5 min", "1_000/s", "1,000/s", "20k / sec", "1000 msg/s".
// Ambiguous ones remain errors with a suggestion: "1kb" (bits?), "5M" (minutes?), "1K" bytes (1000 or 1024?) and a
// missing unit.
func lenient[T any](text string, words spelling, strict func(string) (T, *Error)) (T, *Error) {
	v, err := strict(text)
	if err == nil {
		return v, nil
	}
	if plain := words.plain(text); plain != text {
		if w, again := strict(plain); again == nil {
			return w, nil
		}
	}
	return v, err
}

// spelling maps informal unit words to units.
type spelling map[string]string

var (
	timeWords = spelling{
		"sec": "s", "secs": "s", "second": "s", "seconds": "s", "min": "m", "mins": "m", "minute": "m", "minutes": "m",
		"hr": "h", "hrs": "h", "hour": "h", "hours": "h", "day": "d", "days": "d", "week": "w", "weeks": "w",
		"msec": "ms", "msecs": "ms", "millis": "ms", "millisecond": "ms", "milliseconds": "ms", "usec": "us", "microseconds": "us",
	}
	rateWords = spelling{
		"/sec": "/s", "/second": "/s", "/minute": "/m", "/hour": "/h", "rps": "/s", "qps": "/s",
		"record/s": "/s", "records/s": "/s", "message/s": "/s", "messages/s": "/s", "msg/s": "/s", "msgs/s": "/s", "events/s": "/s",
		"record/sec": "/s", "records/sec": "/s", "messages/sec": "/s", "msg/sec": "/s", "msgs/sec": "/s", "events/sec": "/s",
	}
	sizeSpellings = spelling{"byte": "B", "bytes": "B"}
	percentWords  = spelling{"percent": "%"}
	countWords    = spelling{}
)

var (
	thousands = regexp.MustCompile(`^(\d{1,3}(,\d{3})+|\d+(_\d+)+)([^\d,_]|$)`)
	pieces    = regexp.MustCompile(`\d*\.?\d+|[^\d.\s]+`)
)

// plain removes spaces and separators and replaces unit words. A space between two numbers stays, because "1 000" is
// ambiguous.
func (words spelling) plain(text string) string {
	text = strings.TrimSpace(text)
	if n := thousands.FindStringSubmatch(text); n != nil {
		text = strings.NewReplacer(",", "", "_", "").Replace(n[1]) + text[len(n[1]):]
	}
	var out strings.Builder
	number := false
	word := ""
	flush := func() {
		for _, scale := range []string{"", "k", "K", "M"} { // "1k msg/s"
			if unit, ok := words[strings.TrimPrefix(word, scale)]; ok && strings.HasPrefix(word, scale) {
				word = scale + unit
				break
			}
		}
		out.WriteString(word)
		word = ""
	}
	for _, p := range pieces.FindAllString(text, -1) {
		digits := p[0] >= '0' && p[0] <= '9' || p[0] == '.'
		if digits && number {
			return text
		}
		number = digits
		if digits {
			flush()
			out.WriteString(p)
		} else {
			word += p
		}
	}
	flush()
	return out.String()
}

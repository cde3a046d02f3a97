package units

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	recordWords = regexp.MustCompile(`(?i)(records?|messages?|msgs?|recs?|events?|reqs?)$`)
	bitUnit     = regexp.MustCompile(`^(?i:([kmg]i?)?)(b|[bB]its?)$`)

	// amountUnits are the spellings of what a rate counts, in lower case.
	amountUnits = map[string]string{"": "", "k": "k", "m": "M", "g": "G", "b": "B", "bytes": "B",
		"kb": "KB", "kib": "KiB", "mb": "MB", "mib": "MiB", "gb": "GB", "gib": "GiB"}
)

// guessRate returns the rate that a misspelled unit means, converted if it counts bits or has another period. If the
// unit has several meanings, it suggests none, and hint lists them. digits is value as written.
func guessRate(digits string, value float64, unit string) (suggest, hint string) {
	what, per, slash := strings.Cut(unit, "/")
	if !slash && strings.HasSuffix(strings.ToLower(what), "ps") { // "rps", "Mbps"
		what = strings.TrimRight(what[:len(what)-len("ps")], "rRqQm")
	}
	what = recordWords.ReplaceAllString(what, "")
	amount, known := amountUnits[strings.ToLower(what)]
	per, periods := guessPeriod(per)
	bits := bitUnit.FindStringSubmatch(what)
	switch {
	case periods == 0:
		return "", ""
	case what == "m":
		return "", fmt.Sprintf(` (millions are "%[1]sM/s", messages "%[1]s/s", and per minute is "%[1]s/m")`, digits)
	case bits != nil:
		amount = amountUnits[strings.ToLower(bits[1])+"b"] + "/" + per
		converted := rounded(value/8/periods) + amount
		if what == strings.ToLower(bits[1])+"b" && !strings.HasSuffix(unit, "ps") { // "mb/s" is often meant as bytes
			return "", fmt.Sprintf(" (write %q if it means bytes, or %q if it means bits)", rounded(value/periods)+amount, converted)
		}
		return converted, ", which counts bits rather than bytes"
	case !known:
		return "", ""
	case periods == 1:
		return digits + amount + "/" + per, ""
	case prefixes[amount] > 0:
		return rounded(value*prefixes[amount]/periods) + "/" + per, ""
	}
	return rounded(value/periods) + amount + "/" + per, ""
}

// guessPeriod returns a period that a rate can have, and how many of those the text means; 0 if it is no duration.
func guessPeriod(text string) (per string, periods float64) {
	text = strings.ToLower(text)
	if per := cmp.Or(timeWords[text], text, "s"); ratePeriods[per] > 0 {
		return per, 1
	}
	if _, _, counted := number(text); !counted { // "day", unlike "10s"
		text = "1" + text
	}
	d, _ := parseDuration(text) // 0 after an error
	return "s", d.Seconds()
}

// rounded formats a number with six significant digits and no exponent.
func rounded(f float64) string {
	f, _ = strconv.ParseFloat(strconv.FormatFloat(f, 'g', 6, 64), 64) // cannot fail
	return strconv.FormatFloat(f, 'f', -1, 64)
}

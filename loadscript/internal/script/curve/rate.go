package curve

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// isGap reports whether a cell stands for a missing value.
func isGap(cell string) bool {
	return slices.Contains([]string{"", "null", "nan", "na", "n/a", "#n/a", "undefined"}, strings.ToLower(cell))
}

// rateCell matches a number with the multiplier and unit of Grafana's formatted values: "1.20 K req/s".
var rateCell = regexp.MustCompile(`^\+?([\d.,][\d.,' ’]*?)([eE][-+]?\d+)? ?(k|K|M|Mil)? ?((?:req|ops|msg|rec|records|messages|evt|c)?/s|rps|mps|eps|ops)?$`)

// rates parses a column of records per second.
func (t *table) rates(column int) ([]float64, error) {
	numbers := make([][]string, len(t.rows))
	var mantissas []string
	for i, r := range t.rows {
		if numbers[i] = rateCell.FindStringSubmatch(r.cell(column)); numbers[i] != nil {
			mantissas = append(mantissas, numbers[i][1])
		}
	}
	mark := t.decimalMark(mantissas)
	rates := make([]float64, len(t.rows))
	for i, r := range t.rows {
		ok := false
		if m := numbers[i]; m == nil {
			rate, err := units.ParseRate(r.cell(column))
			rates[i], ok = rate.PerSecond, err == nil && !rate.Bytes
		} else if mark == 0 && strings.ContainsAny(m[1], ".,") {
			return nil, r.errorf(column,
				"has either a decimal mark or a thousands separator: export the rates without thousands separators, or with another number of decimals")
		} else {
			rates[i], ok = parseNumber(m[1], m[2], mark)
			rates[i] *= map[string]float64{"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "Mil": 1e6}[m[3]]
		}
		if !ok || rates[i] >= 1e12 {
			return nil, r.errorf(column, "want a rate in records per second, such as 1200")
		}
	}
	return rates, nil
}

// eitherMark matches the numbers whose only mark can be a decimal mark or a thousands separator.
var eitherMark = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)

// decimalMark returns the decimal mark of a column's numbers, or 0 if they do not show it.
func (t *table) decimalMark(numbers []string) byte {
	whole, comma := false, false
	for _, n := range numbers {
		last := strings.LastIndexAny(n, ".,")
		switch {
		case last < 0:
			whole = true
		case eitherMark.MatchString(n):
			comma = comma || n[last] == ','
		case strings.IndexByte(n, n[last]) < last: // a repeated mark separates thousands
			return '.' + ',' - n[last]
		default:
			return n[last]
		}
	}
	if t.delimiter == ',' && (!comma || whole) { // such as 200 and "1,200"
		return '.'
	}
	return 0
}

var groupedDigits = regexp.MustCompile(`^(\d*|\d{1,3}([.,' ’]\d{3})+)$`)

// parseNumber parses a non-negative number whose thousands may be separated by anything but the decimal mark.
func parseNumber(mantissa, exponent string, mark byte) (float64, bool) {
	whole, fraction, _ := strings.Cut(mantissa, string(mark))
	if !groupedDigits.MatchString(whole) {
		return 0, false
	}
	whole = strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, whole)
	v, err := strconv.ParseFloat(whole+"."+fraction+exponent, 64)
	return v, err == nil
}

package curve

import (
	"fmt"
	"strings"
	"testing"
)

func parse(text string, opts Options) (got, note string, err error) {
	points, note, err := Parse([]byte(text), opts)
	var list []string
	for _, p := range points {
		list = append(list, fmt.Sprintf("%s %v", p.At, p.Rate))
	}
	return strings.Join(list, ", "), note, err
}

// Each file goes from 200/s to 1,200/s in an hour.
func TestExports(t *testing.T) {
	for name, text := range map[string]string{
		"seconds":               "0,200\n3600,1200",
		"durations and rates":   "0s, 200/s\n1h, 1.2k/s\n",
		"comment, text column":  "# a comment\n00:10:00,200,more\n01:10:00,1200,more",
		"Unix seconds":          "1772604000,200\n1772607600,1200",
		"Unix milliseconds":     "Time,rate\n1772604000000,200\n1772607600000,1200\n",
		"Unix microseconds":     "1772604000000000,200\n1772607600000000,1200\n",
		"Unix nanoseconds":      "1772604000000000000,200\n1772607600000000000,1200\n",
		"RFC 3339":              "time,rate\r\n2026-11-23T10:00:00Z,200\r\n2026-11-23T11:00:00.000Z,1200\r\n",
		"no zone":               "2026-03-04T06:00:00,200\n2026-03-04T07:00:00,1200\n",
		"zones":                 "2026-03-29 01:30:00+01:00,200\n2026-03-28 22:00:00-03:30,1200\n",
		"compact dates":         "202603042330,200\n202603050030,1200\n",
		"Grafana formatted":     "sep=,\n\"Time\",\"orders\"\n2026-03-04 06:00:00,200 req/s\n2026-03-04 07:00:00,1.20 K req/s\n",
		"gaps":                  "time,rate\n06:00,200\n06:10,\n06:20,NaN\n06:30\n07:00,1200\n",
		"pandas index":          ",seconds,rate\n0,0,200.0\n1,3600,1200.0\n",
		"pandas index, dates":   ",at,rate\n7,2026-03-04 06:00,200\n9,2026-03-04 07:00,1200\n",
		"pandas series":         ",0\n2026-03-04 06:00:00+00:00,200\n2026-03-04 07:00:00+00:00,1200\n",
		"pandas timedelta":      "t,rate\n0 days 23:30:00,200\n1 days 00:30:00,1200\n",
		"semicolons":            "Zeit;Rate\n04.03.2026 06:00;200,00\n04.03.2026 07:00;1.200,00\n",
		"tabs":                  "time\trate\n06:00\t200\n07:00\t1\u00a0200\n",
		"quoted thousands":      "06:00,200\n07:00,\"1,200\"\n",
		"past midnight":         "23:30,200\n00:30,1200\n",
		"24:00":                 "23:00,200\n24:00,1200\n",
		"AM and PM":             "3/4/2026 11:30 AM,200\n3/4/2026 12:30 PM,1200\n",
		"day first":             "12/03/2026 23:30,200\n13/03/2026 00:30,1200\n",
		"rate first":            "rate,seconds\n200,0\n1200,3600\n",
		"newest first":          "07:00,1200\n06:00,200\n",
		"title and empty rows":  "Orders, Monday\n,,\ntime,rate,\n\n06:00,200,\n07:00,1200,\n,,\n",
		"serial dates":          "date,rate\n46085.25,200\n46085.29167,1200\n",
		"a unit in the header":  "time (min),rate\n0,200\n60,1200\n",
		"not a unit":            "time of day,rate\n0,200\n3600,1200\n",
		"scientific notation":   "0,2E+02\n3.6e3,1.2e3\n",
		"seconds, not a serial": "seconds,rate\n46085.25,200\n49685.25,1200\n",
	} {
		if got, note, err := parse(text, Options{}); got != "0s 200, 1h0m0s 1200" || note != "" {
			t.Errorf("%s: %s %s (%v)", name, got, note, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"0,5\n10,7\n5,8":                    `row 3, "5": times must increase`,
		"sep=;\n0;5\nnoon;7":                `row 3, "noon": want a time`,
		"6h00x,5\n07:00,7\n08:00,9":         `row 1, "6h00x": want a time`,
		"06:00,five\n07:00,7\n08:00,9":      `row 1, "five": want a rate`,
		"06:00,5\n2026-03-04 07:00,7":       `row 2, "2026-03-04 07:00": want a time`,
		"0,5\n10,-7":                        `row 2, "-7": want a rate`,
		"0,5\n10,7 MiB/s":                   "want a rate in records per second",
		"0;5,5\n10;7.5":                     `row 2, "7.5": want a rate`,
		"0\n10":                             "row 1 has no second column",
		"time,rate\n0,5":                    "has 1 rows with a time and a rate",
		"":                                  "has 0 rows",
		"time,rate\n06:00,200\n07:00,1,200": `row 3, "07:00,1,200": column 3 has a number but no header`,
		"0,0,200\n1,3600,1200":              "column 3 has a number but no header",
		",rate\n0,200\n1,1200":              "row numbers",
		"06:00;200\n07:00;1.200":            "either a decimal mark or a thousands separator",
		"time,rate\n46085.25,200\n46085.29167,1200":  "serial date",
		"time,rate\n0.25,200\n0.29167,1200":          "serial date",
		"03/04/2026 23:30,200\n04/04/2026 00:30,900": "either the day or the month",
	} {
		if got, _, err := parse(text, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %s (%v), want %s", text, got, err, want)
		}
	}
}

func TestOptions(t *testing.T) {
	const two = "Time,eu,us\n06:00,1,2\n07:00,3,4\n"
	if got, note, err := parse(two, Options{}); got != "0s 1, 1h0m0s 3" || !strings.Contains(note, `column "eu", not of ["us"]`) {
		t.Errorf("%s, %q (%v): want the first rate column and a note", got, note, err)
	}
	for _, column := range []string{"us", "3"} {
		if got, note, err := parse(two, Options{Column: column}); got != "0s 2, 1h0m0s 4" || note != "" {
			t.Errorf("column %s: %s, %q (%v)", column, got, note, err)
		}
	}
	if _, _, err := parse(two, Options{Column: "asia"}); err == nil || !strings.Contains(err.Error(), `["Time" "eu" "us"]`) {
		t.Errorf("%v, want the header", err)
	}
	if got, _, err := parse("0.25,1\n0.5,2", Options{Scaled: true}); got != "0s 1, 250ms 2" {
		t.Errorf("%s (%v): the unit of a scaled curve does not matter", got, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("sep=;\n;t;r\n0;23:30;1.200,5\n1;00:30;2 K", "")
	f.Add("a,b,c\n3/4/26 1:00 PM,1,2\n3/4/26 2:00 PM,1,2", "c")
	f.Fuzz(func(t *testing.T, text, column string) {
		points, _, err := Parse([]byte(text), Options{Column: column})
		if err == nil && (len(points) < 2 || points[0].At != 0) {
			t.Fatalf("points %v", points)
		}
		for i, p := range points {
			if !(p.Rate >= 0) || i > 0 && p.At <= points[i-1].At {
				t.Fatalf("points %v", points)
			}
		}
	})
}

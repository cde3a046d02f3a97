package script

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/curve"
)

// loadFrom writes the files to a directory and loads x.star.
func loadFrom(t *testing.T, files map[string]string) (*plan.Plan, string) {
	t.Helper()
	s, err := Load(context.Background(), Options{Path: filepath.Join(writeFiles(t, files), "x.star")})
	var diags Errors
	if errors.As(err, &diags) {
		var out strings.Builder
		diags.Print(&out)
		return nil, out.String()
	}
	if err != nil {
		t.Fatal(err)
	}
	return s.Plan, ""
}

func TestCurve(t *testing.T) {
	var day strings.Builder
	day.WriteString("time,orders\n")
	for minute := range 1440 {
		rate := 1000 + 500*math.Sin(float64(minute)/1440*2*math.Pi)
		if minute == 700 {
			rate = 9000
		}
		fmt.Fprintf(&day, "%02d:%02d,%.1f\n", minute/60, minute%60, rate)
	}
	p, diags := loadFrom(t, map[string]string{
		"day.csv": day.String(),
		"x.star":  `scenario("day", produce("orders"), stages = shape.curve("day.csv", duration = "1439s", peak = "900/s"))`,
	})
	if diags != "" {
		t.Fatal(diags)
	}
	s := p.Scenarios[0]
	if len(s.Stages) != 30 || s.Duration() != 1439*time.Second || math.Abs(s.PeakRate()-900) > 1e-6 || s.Stages[0].From != 100 {
		t.Errorf("%d stages from %v/s for %s with a peak of %v/s: want 30 from 100/s for 1439s with 900/s",
			len(s.Stages), s.Stages[0].From, s.Duration(), s.PeakRate())
	}
	for minute := 0; minute < 1439; minute += 60 { // scaled to a tenth of the rate, and from minutes to seconds
		want := (1000 + 500*math.Sin(float64(minute)/1440*2*math.Pi)) / 10
		if got := plan.RateAt(s.Stages, time.Duration(minute)*time.Second); math.Abs(got-want) > 3 {
			t.Errorf("%v/s after %d s, want about %v/s", got, minute, want)
		}
	}
}

// Rounding each stage separately would turn 10s into 10.001s.
func TestCurveKeepsRequestedDuration(t *testing.T) {
	p, diags := loadFrom(t, map[string]string{
		"day.csv": "06:00,200\n12:00,1500\n12:30,900\n22:00,100\n",
		"x.star":  `scenario("day", produce("orders"), stages = shape.curve("day.csv", duration = "10s"))`,
	})
	if diags != "" {
		t.Fatal(diags)
	}
	if got := p.Scenarios[0].Duration(); got != 10*time.Second {
		t.Errorf("%s, want 10s", got)
	}
}

// The file is decoded like a sample file, and a rate column that the script does not choose gets a note.
func TestCurveColumns(t *testing.T) {
	for _, c := range []struct {
		args  string
		to    float64
		notes int
	}{{``, 3, 1}, {`, column = "us"`, 4, 0}} {
		p, diags := loadFrom(t, map[string]string{
			"day.csv": "\ufeffTime,eu,us\r06:00,1,2\r07:00,3,4\r",
			"x.star":  `scenario("day", produce("orders"), stages = shape.curve("day.csv"` + c.args + `))`,
		})
		if diags != "" {
			t.Fatal(diags)
		}
		if st := p.Scenarios[0].Stages[0]; st.Duration != time.Hour || st.To != c.to || len(p.Notes()) != c.notes {
			t.Errorf("%q: %+v with notes %v", c.args, st, p.Notes())
		}
	}
}

func FuzzCurve(f *testing.F) {
	f.Add("0,5\n10,7", 3)
	f.Add("time,rate\n00:00,1e3\n\"00:05\",NaN", 1)
	f.Fuzz(func(t *testing.T, text string, n int) {
		points, _, err := curve.Parse([]byte(text), curve.Options{})
		if err != nil {
			return
		}
		n = 2 + max(n, 0)%50
		drawn := simplify(points, n)
		if len(drawn) > max(n, 2) || drawn[0] != points[0] || drawn[len(drawn)-1] != points[len(points)-1] {
			t.Errorf("%v drawn with %d points: %v", points, n, drawn)
		}
	})
}

func TestSamples(t *testing.T) {
	files := map[string]string{
		"x.star": `
scenario("a", produce("a", value = gen.file("framed.bin", records = "length")), produce("b", value = gen.file("folder")), produce("c", value = gen.file("one.json", records = "whole")),
    rate = 5, duration = "5s")
`,
		"framed.bin": "\x00\x00\x00\x02\n\x00\x00\x00\x00\x01x", "folder/2.avro": "two\n", "folder/1.avro": "\x00one",
		"folder/.hidden": "no", "folder/sub/3": "no",
		"one.json": "[1,\n2]", "orders.ndjson": `{"customer": {"id": 17}}`,
	}
	p, diags := loadFrom(t, files)
	if diags != "" {
		t.Fatal(diags)
	}
	for i, want := range []string{`["\n\x00" "x"]`, `["\x00one" "two\n"]`, `["[1,\n2]"]`} {
		if got := fmt.Sprintf("%q", p.Scenarios[0].Produce[i].Value.Pool); got != want {
			t.Errorf("samples %s, want %s", got, want)
		}
	}
	files["x.star"] = `
scenario("d", produce("a", value = gen.file("orders.ndjson", records = "length")), rate = 5, duration = "5s")
`
	_, diags = loadFrom(t, files)
	if !strings.Contains(diags, "record 1, at byte 0") {
		t.Errorf("text read as framed records: %s", diags)
	}
}

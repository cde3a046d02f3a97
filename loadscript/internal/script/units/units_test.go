package units

import (
	"testing"
	"time"

	"go.starlark.net/starlark"
)

func TestParseDuration(t *testing.T) {
	for _, tc := range []struct {
		in   string
		want time.Duration
		err  string
	}{
		{in: "30s", want: 30 * time.Second},
		{in: "0", want: 0},
		{in: "0s", want: 0},
		{in: "1m30s", want: 90 * time.Second},
		{in: "1.5h", want: 90 * time.Minute},
		{in: "2d", want: 48 * time.Hour},
		{in: "1w", want: 7 * 24 * time.Hour},
		{in: "1d12h", want: 36 * time.Hour},
		{in: "250us", want: 250 * time.Microsecond},
		{in: "250µs", want: 250 * time.Microsecond},
		{in: ".5s", want: 500 * time.Millisecond},
		{in: "106751d", err: `"106751d" is too long`},
		{in: "365d1ns", want: 365*24*time.Hour + 1},
		{in: "", err: `"" is empty`},
		{in: "30", err: `"30" has no unit (as in "30s" or "30ms")`},
		{in: "-5s", err: `"-5s" is negative`},
		{in: "+5s", err: `"+5s" has a sign; did you mean "5s"?`},
		{in: " 5s", want: 5 * time.Second},
		{in: "5 s", want: 5 * time.Second},
		{in: "5sec", want: 5 * time.Second},
		{in: "5 minutes", want: 5 * time.Minute},
		{in: "1h 30 min", want: 90 * time.Minute},
		{in: "1,000s", want: 1000 * time.Second},
		{in: "5M", err: `"5M" has the unknown unit "M" (units: ns us ms s m h d w); did you mean "5m"?`},
		{in: "1 000s", err: `"1 000s" contains a space; did you mean "1000s"?`},
		{in: "1,5s", err: `"1,5s" has a separator in the number; did you mean "1.5s"?`},
		{in: "5x", err: `"5x" has the unknown unit "x" (units: ns us ms s m h d w)`},
		{in: "1m30", err: `"1m30" has no unit`},
		{in: "fast", err: `"fast" does not start with a number`},
		{in: "5%", err: `"5%" has "%" where a unit should be`},
	} {
		got, err := ParseDuration(tc.in)
		check(t, tc.in, got, tc.want, err, tc.err)
	}
}

func check[T comparable](t *testing.T, in string, got, want T, err error, wantErr string) {
	t.Helper()
	switch {
	case err == nil && wantErr != "":
		t.Errorf("%q: got %v, want the error %q", in, got, wantErr)
	case err != nil && err.Error() != wantErr:
		t.Errorf("%q: error %q, want %q", in, err, wantErr)
	case err == nil && got != want:
		t.Errorf("%q: got %v, want %v", in, got, want)
	}
}

func TestParseSize(t *testing.T) {
	for _, tc := range []struct {
		in   string
		want Size
		err  string
	}{
		{in: "1KiB", want: 1024},
		{in: "1KB", want: 1000},
		{in: "1kB", want: 1000},
		{in: "512B", want: 512},
		{in: "512", want: 512},
		{in: "1.5MiB", want: 3 << 19},
		{in: "0B", want: 0},
		{in: "1024 bytes", want: 1024},
		{in: "1 KiB", want: 1024},
		{in: "1k", err: `"1k" has the unknown unit "k" (units: B KB MB GB, KiB MiB GiB); did you mean "1KiB"?`},
		{in: "1kb", err: `"1kb" has the unknown unit "kb" (units: B KB MB GB, KiB MiB GiB); did you mean "1KB"?`},
		{in: "1MiB/s", err: `"1MiB/s" is a rate, not a size; did you mean "1MiB"?`},
		{in: "0.5B", err: `"0.5B" is not a whole number of bytes`},
		{in: "9999999TiB", err: `"9999999TiB" is too large`},
	} {
		got, err := ParseSize(tc.in)
		check(t, tc.in, got, tc.want, err, tc.err)
	}
}

func TestParseRate(t *testing.T) {
	for _, tc := range []struct {
		in   string
		want Rate
		err  string
	}{
		{in: "500/s", want: Rate{PerSecond: 500}},
		{in: "20k/s", want: Rate{PerSecond: 20_000}},
		{in: "20K/s", want: Rate{PerSecond: 20_000}},
		{in: "20k", want: Rate{PerSecond: 20_000}},
		{in: "1000", want: Rate{PerSecond: 1000}},
		{in: "1.5M/s", want: Rate{PerSecond: 1.5e6}},
		{in: "600/m", want: Rate{PerSecond: 10}},
		{in: "3600/h", want: Rate{PerSecond: 1}},
		{in: "50MiB/s", want: Rate{PerSecond: 50 << 20, Bytes: true}},
		{in: "1GB/s", want: Rate{PerSecond: 1e9, Bytes: true}},
		{in: "50MiB", err: `"50MiB" is a size, not a rate; did you mean "50MiB/s"?`},
		{in: "20k/sec", want: Rate{PerSecond: 20_000}},
		{in: "1k / sec", want: Rate{PerSecond: 1000}},
		{in: "1000msg/s", want: Rate{PerSecond: 1000}},
		{in: "1k records/sec", want: Rate{PerSecond: 1000}},
		{in: "1000 rps", want: Rate{PerSecond: 1000}},
		{in: "1_000/s", want: Rate{PerSecond: 1000}},
		{in: "1,000,000/s", want: Rate{PerSecond: 1e6}},
		{in: "50 MiB/s", want: Rate{PerSecond: 50 << 20, Bytes: true}},
		{in: "20k/fortnight", err: `"20k/fortnight" is per "fortnight"; a rate is per second: /s (also /m, /h)`},
		{in: "5mb/s", err: `"5mb/s" has the unknown unit "mb" (write "5MB/s" if it means bytes, or "0.625MB/s" if it means bits)`},
		{in: "5m/s", err: `"5m/s" has the unknown unit "m" (millions are "5M/s", messages "5/s", and per minute is "5/m")`},
		{in: "5xy/s", err: `"5xy/s" has the unknown unit "xy"`},
		{in: "20_000/s", want: Rate{PerSecond: 20_000}},
		{in: "-1/s", err: `"-1/s" is negative`},
	} {
		got, err := ParseRate(tc.in)
		check(t, tc.in, got, tc.want, err, tc.err)
	}
}

func TestSuggestedRateKeepsItsMeaning(t *testing.T) {
	for in, want := range map[string]string{
		"100Mbps": "12.5MB/s", "100 Mbps": "12.5MB/s", "100mbps": "12.5MB/s", "100Mb/s": "12.5MB/s", "1Gbit/s": "0.125GB/s",
		"1,6Mbps": "0.2MB/s", "80bps": "10B/s", "8Mibit/min": "1MiB/m", "100MBps": "100MB/s", "5mB/s": "5MB/s",
		"1M/day": "11.5741/s", "5/ms": "5000/s", "100/10s": "10/s", "864GB/day": "0.01GB/s", "60msg/min": "60/m", "9k/hr": "9k/h",
		"5mps": "5/s", "5kRPS": "5k/s", "5m": "", "5m/s": "", "5kb/s": "", "5rpm": "", "5/month": "", "5/0s": "",
	} {
		if _, err := parseRate(in); err == nil || err.Suggest != want {
			t.Errorf("%s: got %v, want the suggestion %q", in, err, want)
		}
	}
}

func TestParsePercentAndCount(t *testing.T) {
	for _, tc := range []struct {
		in   string
		want Percent
		err  string
	}{
		{in: "5%", want: 0.05},
		{in: "0.1%", want: 0.001},
		{in: "0.05", want: 0.05},
		{in: "100%", want: 1},
		{in: "5", err: `"5" is more than 100%: a number without % is a fraction; did you mean "5%"?`},
		{in: "101%", err: `"101%" is more than 100%`},
		{in: "5ms", err: `"5ms" has the unknown unit "ms"`},
		{in: "5pct", err: `"5pct" has the unknown unit "pct"; did you mean "5%"?`},
	} {
		got, err := ParsePercent(tc.in)
		check(t, tc.in, got, tc.want, err, tc.err)
	}
	for _, tc := range []struct {
		in   string
		want Count
		err  string
	}{
		{in: "100", want: 100},
		{in: "100k", want: 100_000},
		{in: "1.5M", want: 1_500_000},
		{in: "1.5", err: `"1.5" is not a whole number`},
		{in: "5s", err: `"5s" has the unknown unit "s" (k, M or G)`},
	} {
		got, err := ParseCount(tc.in)
		check(t, tc.in, got, tc.want, err, tc.err)
	}
}

// The unit types implement starlark.Unpacker.
func TestUnpackers(t *testing.T) {
	var (
		d Dur
		s Size
		r Rate
		p Percent
		c Count
	)
	for _, tc := range []struct {
		dst starlark.Unpacker
		in  starlark.Value
		ok  bool
	}{
		{&d, starlark.String("30s"), true},
		{&d, Dur(time.Second), true},
		{&d, Dur(-1), false},
		{&d, starlark.MakeInt(30), false},
		{&d, starlark.None, false},
		{&s, starlark.String("1KiB"), true},
		{&s, starlark.MakeInt(1024), true},
		{&s, starlark.MakeInt(-1), false},
		{&s, starlark.Float(1), false},
		{&r, starlark.String("1k/s"), true},
		{&r, starlark.MakeInt(1000), true},
		{&r, starlark.Float(0.5), true},
		{&r, starlark.Float(-1), false},
		{&r, starlark.True, false},
		{&p, starlark.String("5%"), true},
		{&p, starlark.Float(0.05), true},
		{&p, starlark.MakeInt(1), true},
		{&p, starlark.MakeInt(5), false},
		{&c, starlark.MakeInt(5), true},
		{&c, starlark.String("5k"), true},
		{&c, starlark.Float(5), false},
	} {
		if err := tc.dst.Unpack(tc.in); (err == nil) != tc.ok {
			t.Errorf("%T.Unpack(%s): %v", tc.dst, tc.in, err)
		}
	}
}

// A Dur round-trips through its string form.
func TestDurRoundTrip(t *testing.T) {
	for _, d := range []time.Duration{0, 1, time.Microsecond, 1500 * time.Millisecond, 5 * time.Minute, 90 * time.Second,
		49 * time.Hour, 48 * time.Hour, 266666666667} {
		got, err := ParseDuration(Dur(d).String())
		if err != nil || got != d {
			t.Errorf("%s prints as %q, which reads as %s, %v", d, Dur(d), got, err)
		}
	}
}

func FuzzUnits(f *testing.F) {
	for _, s := range []string{"30s", "1m30s", "2d", "1KiB", "20k/s", "50MiB/s", "5%", "100k", "", "-1", "1e9s",
		"999999999999999999999s", "5\xff", "µs", "1µs", "1.s", "1..s", "1/", "/s", "0x1s", "1_000/s", "1 000", " 5s "} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		inside := func(err *Error) {
			if err != nil && (err.Off < 0 || err.Width < 0 || err.Off+err.Width > len(s)) {
				t.Errorf("%q: the error %q points at [%d, %d), outside", s, err, err.Off, err.Off+err.Width)
			}
		}
		if d, err := parseDuration(s); err != nil {
			inside(err)
		} else if d < 0 {
			t.Errorf("%q is %s", s, d)
		} else if again, err := parseDuration(Dur(d).String()); err != nil || again != d {
			t.Errorf("%q is %s, which prints as %q and reads as %s, %v", s, d, Dur(d), again, err)
		}
		if v, err := parseSize(s); err != nil {
			inside(err)
		} else if v < 0 || v > maxSize {
			t.Errorf("%q is %d", s, v)
		}
		if v, err := parseRate(s); err != nil {
			inside(err)
		} else if !(v.PerSecond >= 0 && v.PerSecond <= maxSize) {
			t.Errorf("%q is %v", s, v)
		}
		if v, err := parsePercent(s); err != nil {
			inside(err)
		} else if !(v >= 0 && v <= 1) {
			t.Errorf("%q is %v", s, v)
		}
		if v, err := parseCount(s); err != nil {
			inside(err)
		} else if v < 0 {
			t.Errorf("%q is %v", s, v)
		}
	})
}

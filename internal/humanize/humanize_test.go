package humanize

import (
	"math"
	"testing"
	"time"
)

func check[T comparable](t *testing.T, format func(T) string, cases map[T]string) {
	t.Helper()
	for v, want := range cases {
		if got := format(v); got != want {
			t.Errorf("%v is formatted as %q, want %q", v, got, want)
		}
	}
}

func TestNumbers(t *testing.T) {
	check(t, Count, map[int64]string{0: "0", 999: "999", -100: "-100", -1000: "-1,000", 1234567: "1,234,567",
		math.MinInt64: "-9,223,372,036,854,775,808"})
	check(t, Number, map[float64]string{0: "0", 0.0874: "0.087", 12.34: "12.3", 999.6: "1,000", 1394.4: "1,394",
		-17_349: "-17,300", math.Inf(1): "∞"})
}

func TestSizes(t *testing.T) {
	check(t, Bytes, map[int64]string{0: "0 B", 1023: "1023 B", 1024: "1.0 KiB", 162 << 20: "162.0 MiB", 1 << 50: "1024.0 TiB"})
	check(t, ShortBytes, map[int64]string{99: "99 B", 512: "512 B", 1536: "1.5 KiB", 162 << 20: "162 MiB", 5 << 40: "5.0 TiB"})
	check(t, DecimalBytes, map[float64]string{12.4: "12 B", 999: "999 B", 1000: "1 kB", 1.74e6: "1.7 MB", 999.6e6: "1 GB"})
}

func TestTimes(t *testing.T) {
	check(t, Nanoseconds, map[float64]string{2.5: "2.5 ns", 999.6: "1 µs", 1.9e9: "1.9 s", 3600e9: "3,600 s"})
	check(t, Latency, map[int64]string{0: "0 ns", 850: "850 ns", 850_000: "850 µs", 999_600: "1.00 ms", 4_210_000: "4.21 ms",
		42_100_000: "42.1 ms", 1_900_000_000: "1.90 s", 600e9: "600 s"})
	check(t, Duration, map[time.Duration]string{-time.Second: "0 ms", 250 * time.Millisecond: "250 ms", 45 * time.Second: "45s",
		190 * time.Second: "3m 10s", time.Hour + 59*time.Second: "1h", 50 * time.Hour: "2d 2h"})
}

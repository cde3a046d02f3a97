package columns

import "testing"

func TestWidthCountsTerminalColumns(t *testing.T) {
	for s, want := range map[string]int{"5 µs…": 5, "█░": 2, "決済Ａ": 6, "🚀": 2, "e\u0301": 1, "\x1b[1m決\x1b[0m": 2} {
		if got := Width(s); got != want {
			t.Errorf("%q takes %d columns, want %d", s, got, want)
		}
	}
}

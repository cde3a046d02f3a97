package script

import "testing"

func TestSameProgram(t *testing.T) {
	for _, c := range []struct {
		original, changed string
		line              int // 0: the same
	}{
		{"", "# a note\n", 0},
		{"x=[1,'a',0X10,]\n", "x = [\n    1,\n    \"a\",  # a note\n    16,\n]\n", 0},
		{"x = (1 + 2), 3\n", "x = (1 + 2, 3)\n", 0},
		{"x = '\\u00e9'\n", "x = \"é\"\n", 0},
		{"x = 1\n", "", 1},
		{"x = 1\n", "x = 1\ny = 2\n", 1},
		{"x = 1\n", "x = 1.0\n", 1},
		{"x = 'ü'\n", "x = \"\\303\\274\"\n", 1},
		{"x = 'a'\n", "x = b'a'\n", 1},
		{"x = 1\nx += 1\n", "x = 1\nx -= 1\n", 2},
		{"x = (1 + 2) * 3\n", "x = 1 + 2 * 3\n", 1},
		{"x = (1,)\n", "x = (1)\n", 1},
		{"x = y[1:]\n", "x = y[:1]\n", 1},
		{"if x:\n  a()\n  b()\n", "if x:\n  a()\nb()\n", 1},
		{"if x:\n  a()\n  b()\n", "if x:\n  a()\nelse:\n  b()\n", 1},
		{"load('m', a = 'b')\n", "load('m', b = 'a')\n", 1},
	} {
		if line, same := SameProgram([]byte(c.original), []byte(c.changed)); line != c.line || same != (c.line == 0) {
			t.Errorf("%q and %q: same = %v at line %d, want line %d", c.original, c.changed, same, line, c.line)
		}
	}
}

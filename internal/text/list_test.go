package text

import "testing"

func TestAbridge(t *testing.T) {
	items := []string{"a", "b", "c"}
	for want, got := range map[string]string{
		"a, b, c": Abridge(items, 3, ", "), "a, b and 1 more": Abridge(items, 2, ", "), "a; and 2 more": Abridge(items, 1, "; "),
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

package text

import "testing"

func TestPlural(t *testing.T) {
	for n, want := range []string{"0 brokers", "1 broker", "2 brokers"} {
		if got := Plural(n, "broker"); got != want {
			t.Errorf("Plural(%d) = %q, want %q", n, got, want)
		}
	}
}

func TestDistance(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"", "acks", 4}, {"acks", "acks", 0}, {"akcs", "acks", 1}, {"größe", "grösse", 2}, {"kitten", "sitting", 3}} {
		if got, reverse := Distance(c.a, c.b), Distance(c.b, c.a); got != c.want || reverse != c.want {
			t.Errorf("Distance(%q, %q) = %d, reversed %d, want %d", c.a, c.b, got, reverse, c.want)
		}
	}
}

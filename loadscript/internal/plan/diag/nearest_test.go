package diag

import (
	"testing"
)

func TestNearest(t *testing.T) {
	for _, tc := range []struct {
		name string
		from []string
		want string
	}{
		{"compresion", []string{"topic", "compression"}, "compression"},
		{"spike-rate", []string{"rate", "spike_rate"}, "spike_rate"},
		{"Rate", []string{"rate"}, "rate"},
		{"prodcue", []string{"produce", "consume"}, "produce"},
		{"zzz", []string{"rate", "topic"}, ""},
		{"partition_count", []string{"topic", "partitions", "partition"}, "partition"},
		{"rate", []string{"rate"}, ""},
		{"", []string{"a"}, ""},
	} {
		if got := Nearest(tc.name, tc.from); got != tc.want {
			t.Errorf("Nearest(%q, %q) = %q, want %q", tc.name, tc.from, got, tc.want)
		}
	}
}

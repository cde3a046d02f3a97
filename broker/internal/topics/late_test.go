package topics

import (
	"log/slog"
	"strings"
	"testing"
)

// TestStallReporter checks that it logs only when the set of stalling brokers changes.
func TestLateness(t *testing.T) {
	var l lateness
	for _, look := range []struct {
		late map[string][]int32 // by partition
		says string
	}{
		{nil, ""},
		{map[string][]int32{"orders-0": {3}, "orders-1": {3, 2}}, "brokers=\"[2 3]\" partitions=2 one=orders-"},
		{map[string][]int32{"orders-1": {2, 3}}, ""},
		{map[string][]int32{"orders-1": {2}}, "brokers=[2] partitions=1 one=orders-1"},
		{nil, "no longer stalled"},
		{nil, ""},
	} {
		var out strings.Builder
		for partition, by := range look.late {
			l.add(partition, by)
		}
		l.tell(slog.New(slog.NewTextHandler(&out, nil)))
		if got := out.String(); !strings.Contains(got, look.says) || look.says == "" && got != "" {
			t.Errorf("%v: %q, want %q", look.late, got, look.says)
		}
	}
}

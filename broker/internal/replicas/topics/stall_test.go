package topics

import (
	"log/slog"
	"strings"
	"testing"
)

// TestStallReporter checks that it logs only when the set of stalling brokers changes.
func TestStallReporter(t *testing.T) {
	var l stallReporter
	for _, scan := range []struct {
		late map[string][]int32 // by partition
		logs string
	}{
		{nil, ""},
		{map[string][]int32{"orders-0": {3}, "orders-1": {3, 2}}, "brokers=\"[2 3]\" partitions=2 example=orders-"},
		{map[string][]int32{"orders-1": {2, 3}}, ""},
		{map[string][]int32{"orders-1": {2}}, "brokers=[2] partitions=1 example=orders-1"},
		{nil, "no longer stalled"},
		{nil, ""},
	} {
		var out strings.Builder
		for partition, by := range scan.late {
			l.add(partition, by)
		}
		l.report(slog.New(slog.NewTextHandler(&out, nil)))
		if got := out.String(); !strings.Contains(got, scan.logs) || scan.logs == "" && got != "" {
			t.Errorf("%v: %q, want %q", scan.late, got, scan.logs)
		}
	}
}

package checks

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestVolumePrintsTheSettings(t *testing.T) {
	const size = 4 * probeBlock
	name := filepath.Join(t.TempDir(), "probe")
	if err := os.WriteFile(name, make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	all := volume(context.Background(), name, size)
	for i, want := range []string{`^[\d.]+ MB/s: disk.throughput.bytes.per.second=[1-9]\d*$`, `^\d+ writes/s: disk.iops=[1-9]\d*$`} {
		excused := strings.Contains(all[i].Current, "no direct I/O") || strings.Contains(all[i].Current, "stalled")
		if !all[i].Passed || !excused && !regexp.MustCompile(want).MatchString(all[i].Current) {
			t.Errorf("got %+v, want %s", all[i], want)
		}
	}
	if st, err := os.Stat(name); err != nil || st.Size() != size {
		t.Errorf("the file has changed its size: %v, %v", st, err)
	}
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	for _, r := range append(volume(context.Background(), name, 100), volume(canceled, name, size)...) {
		if !r.Passed || !strings.HasPrefix(r.Current, unknown) {
			t.Errorf("without a measurement: %+v", r)
		}
	}
	for rate, want := range map[float64]int64{0.5: 1, 42.9: 42, 2999: 2990, 124_987_654: 124e6} {
		if got := threeDigits(rate); got != want {
			t.Errorf("%v is rounded to %d", rate, got)
		}
	}
}

package checks

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

func TestGoldenOutput(t *testing.T) {
	all := []Result{
		{"CPU governor", "performance", "no cpufreq (virtual machine or firmware-controlled)", Warning, true, ""},
		{"volume IOPS", "any", "3000 writes/s: disk.iops=3000", Warning, true, ""},
		rollback(""),
		{"free disk space", ">= 1 GiB", "12 MiB", Stop, false, "free some space"},
	}
	for _, width := range []int{80, 120} {
		got := Summary(all, width) + "---\n" + Table(all, width) + "---\n" +
			Verdict("This machine", all, width) + Verdict("This machine", all[:3], width)
		file := fmt.Sprintf("testdata/width-%d.golden", width)
		if *rewrite {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(file); err != nil || got != string(want) {
			t.Errorf("%s differs (%v); -rewrite accepts:\n%s", file, err, got)
		}
	}
}

package checks

import (
	"flag"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/golden"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

func TestGoldenOutput(t *testing.T) {
	all := []Result{
		{"CPU governor", "performance", "no cpufreq (virtual machine or firmware-controlled)", Warning, true, ""},
		{"volume IOPS", "any", "3000 writes/s: disk.iops=3000", Warning, true, ""},
		rollback(""),
		baseline("missing"),
		{"free disk space", ">= 1 GiB", "12 MiB", Stop, false, "free some space"},
	}
	golden.Terminal(t, "width", *rewrite, func(width int) string {
		return Summary(all, width) + "---\n" + Table(all, width) + "---\n" +
			Verdict("This machine", all, width) + Verdict("This machine", all[:3], width) + Verdict("This machine", all[:2], width)
	})
}

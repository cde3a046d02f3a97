package report

import (
	"fmt"

	"github.com/streambus/streambus/internal/humanize"
)

// FormatRate prints records per second: "19,980/s".
func FormatRate(v float64) string {
	if v < 100 {
		return fmt.Sprintf("%.1f/s", v)
	}
	return humanize.Count(int64(v+0.5)) + "/s"
}

//go:build e2e

package sweep

import (
	"path/filepath"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/browser"
)

func TestPageLayout(t *testing.T) {
	page := browser.Open(t)
	if err := page.Navigate("file://" + filepath.Join(sweepMissing(t, 1000, 4000).opts.Dir, PageFile)); err != nil {
		t.Fatal(err)
	}
	page.CheckReportLayout(t, ".panel", "table, .facts")
}

//go:build e2e

package compare

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/browser"
)

func TestPageLayout(t *testing.T) {
	page, path := browser.Open(t), filepath.Join(t.TempDir(), "compare.html")
	if err := os.WriteFile(path, []byte(renderPage(t, groups(10, .03, 1.2, 1))), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := page.Navigate("file://" + path); err != nil {
		t.Fatal(err)
	}
	page.CheckReportLayout(t, `svg[aria-label$="over time"]`, ".rows")
}

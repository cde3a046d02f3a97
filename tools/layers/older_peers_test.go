package layers

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// A package asks what a peer's release can do only in its older_peers.go, so that its algorithm reads without those cases.
func TestCapabilitiesAreCheckedInOneFile(t *testing.T) {
	check, found := regexp.MustCompile(`\.(Has|Lacking)\(meta\.|\.Features\[meta\.\w+\]\.`), 0
	err := filepath.WalkDir(filepath.Join(testenv.Root(), "broker"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if check.Match(source) {
			found++
			if d.Name() != "older_peers.go" {
				t.Errorf("%s checks a capability; move that to older_peers.go", path)
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Errorf("%d files check capabilities: %v", found, err)
	}
}

package deploy

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The package links the name governor only while no other program has it.
func TestPackageLinksGovernor(t *testing.T) {
	for _, other := range []string{"", "/opt/other/governor"} {
		root := t.TempDir()
		link := filepath.Join(root, "governor")
		if other != "" {
			if err := os.Symlink(other, link); err != nil {
				t.Fatal(err)
			}
		}
		for _, step := range []struct{ script, arg, want string }{
			{"postinstall.sh", "configure", "streambus-governor"}, {"preremove.sh", "upgrade", "streambus-governor"},
			{"postinstall.sh", "configure", "streambus-governor"}, {"preremove.sh", "remove", ""},
		} {
			text, err := os.ReadFile(step.script)
			if err != nil {
				t.Fatal(err)
			}
			confined := strings.NewReplacer("/usr/bin", root, "/run/systemd", root).Replace(string(text))
			if out, err := exec.Command("sh", "-c", confined, step.script, step.arg).CombinedOutput(); err != nil {
				t.Fatalf("%s %s: %v\n%s", step.script, step.arg, err, out)
			}
			if got, _ := os.Readlink(link); got != cmp.Or(other, step.want) {
				t.Errorf("after %s %s, governor leads to %q, want %q", step.script, step.arg, got, cmp.Or(other, step.want))
			}
		}
	}
}

//go:build clients

package keystore

import (
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestJavaTrustsTheSame(t *testing.T) {
	args := slices.AppendSeq([]string{"-XX:TieredStopAtLevel=1", "testdata/Trusted.java"}, maps.Keys(trustedByJava))
	out, err := exec.CommandContext(t.Context(), "java", args...).CombinedOutput()
	for file, want := range trustedByJava {
		if line := file + " " + strings.Join(want, " ") + "\n"; err != nil || !strings.Contains(string(out), line) {
			t.Errorf("%v: want %sgot\n%s", err, line, out)
		}
	}
}

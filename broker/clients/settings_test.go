//go:build clients

package clients

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestSettingsMatchKafka checks the tables of package config against the settings in Kafka's jars.
func TestSettingsMatchKafka(t *testing.T) {
	jars := requireJars(t, "kafka-4")
	for what, file := range map[string]string{"broker": "kafka.tsv", "values": "testdata/topic-values.tsv"} {
		kept, err := os.ReadFile("../internal/config/" + file)
		if err != nil {
			t.Fatal(err)
		}
		var want []string
		for line := range strings.Lines(string(kept)) {
			if !strings.HasPrefix(line, "#") {
				want = append(want, line)
			}
		}
		cmd := exec.CommandContext(t.Context(), "java", jvm(jars, "java/Settings.java", what)...)
		cmd.Stderr = os.Stderr
		said, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, slices.Collect(strings.Lines(string(said)))); diff != "" {
			t.Errorf("%s differs from Kafka (-table +Kafka):\n%.3000s", file, diff)
		}
	}
}

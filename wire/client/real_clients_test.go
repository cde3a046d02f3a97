//go:build clients

package client

import (
	"cmp"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"
)

// The real clients connect with exactly the files that testdata/files.txt says.
func TestFilesWithJavaAndLibrdkafka(t *testing.T) {
	cases := fileCases(t)
	t.Run("java", func(t *testing.T) {
		jars := cmp.Or(os.Getenv("KAFKA_JARS"), "../../bin/clients/kafka-4")
		args := []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", jars + "/*", "testdata/Connect.java"}
		for _, c := range cases {
			args = append(args, tempFile(t, c.java))
		}
		out, err := exec.CommandContext(t.Context(), "java", args...).CombinedOutput()
		results := regexp.MustCompile(`(?m)^result (.*)`).FindAllStringSubmatch(string(out), -1)
		if err != nil || len(results) != len(cases) {
			t.Fatalf("%v\n%s", err, out)
		}
		for i, c := range cases {
			if (results[i][1] == "ok") != slices.Contains(c.connects, "java") {
				t.Errorf("%s: %s", c.name, results[i][1])
			}
		}
	})
	for _, c := range cases {
		t.Run("librdkafka/"+c.name, func(t *testing.T) {
			t.Parallel()
			out, err := exec.CommandContext(t.Context(), "kcat", "-L", "-m", "5", "-F", tempFile(t, c.librdkafka)).CombinedOutput()
			if (err == nil) != slices.Contains(c.connects, "librdkafka") {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

package script

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReplayIsRefusedWithAdvice(t *testing.T) {
	dir := t.TempDir()
	lines := `{"topic":"a","partition":0,"ts":1,"payload":"{\"id\":1}"}` + "\n" + `{"topic":"b","partition":0,"ts":2,"payload":"x"}`
	if err := os.WriteFile(filepath.Join(dir, "c"), []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		`replay("../c")`:               "--allow-read",
		`replay(".")`:                  "is not a file",
		`replay("c", to = "t")`:        "give each one to send its destination",
		`replay("c", to = {"z": "t"})`: `no records of topic "z"`,
		`replay("c", speed = 0)`:       "a number above 0",
		`replay("c", speed = 2), rate = 5, duration = "1s"`: "given twice",
		`replay("c"), produce("t")`:                         "needs its own rate",
		`replay("c", speed = "max"), produce("t")`:          "a scenario beside it",
		`replay("c"), arrivals = "poisson"`:                 "the capture sets the pace",
		`replay("c"), executor = records(5)`:                "proportions",
		`replay("c", fields = {"id": 2})`:                   "topic b are not JSON",
		`replay("c", to = {"a": "t"}, fields = {"ID": 2})`:  `no captured value has the field "ID"`,
	} {
		_, err := Load(t.Context(), Options{Path: filepath.Join(dir, "x.star"), Source: []byte(`scenario("s", ` + args + ")")})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

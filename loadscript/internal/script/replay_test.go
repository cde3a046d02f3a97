package script

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

func TestReplayIsRefusedWithAdvice(t *testing.T) {
	dir := t.TempDir()
	lines := `{"topic":"a","partition":0,"ts":1,"payload":"{\"id\":1}"}` + "\n" + `{"topic":"b","partition":0,"ts":2,"payload":"x"}`
	if err := os.WriteFile(filepath.Join(dir, "c"), []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(filepath.Join(dir, "fifo"), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		`replay("fifo")`: "is not a file",
		`produce("t", value = gen.file("fifo")), rate = 5, duration = "1s"`:   "is not a file",
		`produce("t", value = gen.schema("fifo")), rate = 5, duration = "1s"`: "is not a file",
		`replay("../c")`:                                    "--allow-read",
		`replay(".")`:                                       "is not a file",
		`replay("c", to = "t")`:                             "give each one to send its destination",
		`replay("c", to = {"z": "t"})`:                      `no records of topic "z"`,
		`replay("c", speed = 0)`:                            "a number above 0",
		`replay("c", speed = 2), rate = 5, duration = "1s"`: "given twice",
		`replay("c"), produce("t")`:                         "needs its own rate",
		`replay("c", speed = "max"), produce("t")`:          "a scenario beside it",
		`replay("c"), arrivals = "poisson"`:                 "the capture sets the pace",
		`replay("c"), executor = records(5)`:                "proportions",
		`replay("c", mask = ["email"])`:                     "such as value.customer.email",
		`replay("c", mask = ["key=x"])`:                     "is not JSON",
		`replay("c", mask = [1])`:                           "a list of paths",
	} {
		_, err := Load(t.Context(), Options{Path: filepath.Join(dir, "x.star"), Source: []byte(`scenario("s", ` + args + ")")})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestRepliesMatchByACapturedHeader(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c")
	if err := os.WriteFile(path, []byte(`{"topic":"a","partition":0,"ts":1,"headers":["id","7"],"payload":"x"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	source := `scenario("s", replay("c"), replies("b", match = "header.id"))`
	if _, err := Load(t.Context(), Options{Path: path + ".star", Source: []byte(source)}); err != nil {
		t.Error(err)
	}
}

func TestReplayInheritsWhatTheScriptLeavesOpen(t *testing.T) {
	var file bytes.Buffer
	path := filepath.Join(t.TempDir(), "c")
	w, err := capture.NewWriter(&file, capture.Source{Partitions: map[string]int32{"a": 1}})
	metadata := capture.Metadata{Codec: "zstd", Settings: map[string]string{"cleanup.policy": "compact"}, MaskedKeys: true}
	err = errors.Join(err, w.Write(&capture.Record{Topic: []byte("a"), Timestamp: 1}),
		w.Close(map[string]capture.Metadata{"a": metadata}), os.WriteFile(path, file.Bytes(), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		`to = "t"`: "zstd [{cleanup.policy compact}] true",
		`to = topic("t", config = {"cleanup.policy": "delete"}), compression = "none", partitioner = "recorded"`: "none [{cleanup.policy delete}] false",
	} {
		s, err := Load(t.Context(), Options{Path: path + ".star", Source: []byte(`scenario("s", replay("c", ` + args + "))")})
		if err != nil {
			t.Fatal(err)
		}
		p := s.Plan.Scenarios[0].Produce[0]
		if got := fmt.Sprintf("%s %v %t", p.Compression, p.Topic.Config, p.Replay.ByKey); got != want {
			t.Errorf("%s: got %s", args, got)
		}
	}
}

//go:build e2e

package protocol

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
)

func itoa(n int) string { return strconv.Itoa(n) }

func atoi(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

func kcat(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	path, err := exec.LookPath("kcat")
	if err != nil {
		t.Skip("kcat is not installed: apt-get install kcat")
	}
	cmd := exec.CommandContext(harness.Context(t), path, args...)
	cmd.Stdin = strings.NewReader(stdin)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("kcat %v: %v\n%s", args, err, errs.String())
	}
	return string(out)
}

func TestKcat(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, t.TempDir())
	want := "one\ntwo\nthree\n"
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		topic := "k-" + codec
		kcat(t, want, "-b", b.Endpoint, "-P", "-t", topic, "-z", codec)
		if got := kcat(t, "", "-b", b.Endpoint, "-C", "-t", topic, "-e", "-q"); got != want {
			t.Errorf("%s: %q, want %q", codec, got, want)
		}
	}
	kcat(t, want, "-b", b.Endpoint, "-P", "-t", "k-none", "-X", "enable.idempotence=true")
	if got := kcat(t, "", "-b", b.Endpoint, "-G", "g", "-q", "-X", "auto.offset.reset=earliest", "-c", "6", "k-none"); got != want+want {
		t.Errorf("group: %q", got)
	}
	if got := kcat(t, "", "-b", b.Endpoint, "-L"); !strings.Contains(got, `topic "k-zstd" with 1 partitions`) ||
		!strings.Contains(got, "(controller)") {
		t.Errorf("-L:\n%s", got)
	}
	if got := kcat(t, "", "-b", b.Endpoint, "-Q", "-t", "k-none:0:-1"); !strings.Contains(got, "offset 6") {
		t.Errorf("-Q: %s", got)
	}
}

// TestKcatSkipsMarkerNumbers checks that librdkafka ignores the number that the broker adds to a transaction marker.
func TestKcatSkipsMarkerNumbers(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, t.TempDir(), "offsets.topic.num.partitions=1")
	writeLateMarkers(t, b)
	got := kcat(t, "", "-b", b.Endpoint, "-C", "-t", "t", "-o", "beginning", "-e", "-q", "-X", "isolation.level=read_committed")
	if got != "x\nx\nx\n" {
		t.Errorf("%q", got)
	}
}

// strace shows that large fetches are sent with sendfile.
func TestLargeFetchesGoBySendfile(t *testing.T) {
	t.Parallel()
	strace, err := exec.LookPath("strace")
	if err != nil {
		t.Skip("strace is not installed: apt-get install strace")
	}
	trace := filepath.Join(t.TempDir(), "trace")
	args := harness.BrokerCommand(t, t.TempDir(), "listeners=PLAINTEXT://127.0.0.1:0").Args
	p := harness.SpawnCommand(t, exec.Command(strace, append([]string{"-f", "-e", "trace=sendfile", "-o", trace}, args...)...))
	p.WaitReady()
	c := harness.Dial(t, p.Endpoint)
	c.CreateTopic("t", 1)
	large := harness.Batch(-1, 0, 0, strings.Repeat("x", 700_000))
	var produced wire.ProduceResponse
	c.Call(9, harness.ProduceRequest("t", 0, bytes.Clone(large)), &produced)
	var fetched wire.FetchResponse
	c.Call(11, harness.FetchRequest("t", 0, 0), &fetched)
	if !bytes.Equal(fetched.Topics[0].Partitions[0].Records[61:], large[61:]) {
		t.Error("the consumed records differ from those produced")
	}
	traced, err := os.ReadFile(filepath.Join("/proc", itoa(p.Pid()), "task", itoa(p.Pid()), "children"))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(atoi(strings.Fields(string(traced))[0]), syscall.SIGTERM); err != nil { // strace ends with it
		t.Fatal(err)
	}
	p.WaitExit()
	b, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	bySendfile, calls := 0, 0
	for line := range strings.Lines(string(b)) {
		if i := strings.LastIndex(line, "= "); strings.Contains(line, "sendfile") && i > 0 {
			if n := atoi(strings.TrimSpace(line[i+2:])); n > 0 {
				bySendfile += n
				calls++
				if n > 256<<10 {
					t.Errorf("a step of %d bytes", n)
				}
			}
		}
	}
	if bySendfile != len(large) {
		t.Errorf("%d of %d bytes by %d calls of sendfile:\n%s", bySendfile, len(large), calls, b)
	}
}

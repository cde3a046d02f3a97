package drill

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/kclient"
)

func newLog(t *testing.T) *os.File {
	t.Helper()
	log, err := os.OpenFile(filepath.Join(t.TempDir(), LogFile), os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return log
}

func TestParseHooks(t *testing.T) {
	for args, want := range map[string]string{
		"restart=a=b":           "restart",
		"stop=a,kill=b,start=c": "restart kill",
		"kill=b,start=c":        "kill",
		"reboot=a":              "unknown hook",
		"restart= ":             "has no command",
		"restart=a,restart=b":   "given twice",
		"stop=a":                "must be started again",
		"start=a":               "needs a hook that stops",
	} {
		h, err := ParseHooks(strings.Split(args, ","))
		if got := strings.Join(h.Faults(), " "); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: faults %q, error %v; want %s", args, got, err, want)
		}
	}
}

// H1.
func TestNamesAreData(t *testing.T) {
	log := newLog(t)
	b := broker{id: 7, port: 9092, host: "$(echo a)", rack: `"; echo 'b`}
	c := newCommand("hook", runNow, `printf '%s|' "$BROKER_ID" "$BROKER_HOST" "$BROKER_PORT" "$BROKER_RACK"`, log, b.environment())
	if err := c.start(); err != nil {
		t.Fatal(err)
	}
	if err := c.wait(time.Minute); err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(log.Name()); string(got) != `7|$(echo a)|9092|"; echo 'b|` {
		t.Errorf("the hook printed %s", got)
	}
}

// H3: an incomplete ISR in any topic keeps every hook from running.
func TestNoHookRunsWhileAnISRIsIncomplete(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := r.ResponseKind().(*kmsg.MetadataResponse)
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: kmsg.StringPtr("other"),
			Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{0, 1}, ISR: []int32{0}}}}}
		return resp, nil, true
	})
	o := &Operator{Hooks: Hooks{"restart": "true"}, Client: kclient.Config{Brokers: c.ListenAddrs()}, Timeout: time.Nanosecond,
		Log: newLog(t), Note: t.Errorf}
	const want = "other/0 with leader 0, replicas [0 1] and ISR [0]; only broker 1 is out of sync"
	if n, err := o.Roll(t.Context(), nil); n != 0 || err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%d restarted, error %v", n, err)
	}
	if _, err := o.Acquire(t.Context()); err == nil || !strings.Contains(err.Error(), "after a failure") {
		t.Errorf("the next attempt: %v", err)
	}
}

package drill

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/wire/client"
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
	o := &Operator{Hooks: Hooks{"restart": "true"}, Waived: Waivers, Client: kclient.Config{Brokers: c.ListenAddrs()}, Timeout: time.Nanosecond,
		Log: newLog(t), Note: t.Errorf}
	const want = "other/0 with leader 0, replicas [0 1] and ISR [0]; only broker 1 is out of sync"
	if n, err := o.Roll(t.Context(), nil); n != 0 || err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%d restarted, error %v", n, err)
	}
	if _, err := o.Acquire(t.Context()); err == nil || !strings.Contains(err.Error(), "after a failure") {
		t.Errorf("the next attempt: %v", err)
	}
}

// H3: stale metadata can show full ISRs once.
func TestOneGoodCheckIsNotEnough(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	isr := []int32{0, 1}
	c.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := r.ResponseKind().(*kmsg.MetadataResponse)
		if r.(*kmsg.MetadataRequest).Topics == nil {
			resp.Topics = []kmsg.MetadataResponseTopic{{Topic: kmsg.StringPtr("other"),
				Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{0, 1}, ISR: isr}}}}
			isr = isr[:1]
		}
		return resp, nil, true
	})
	o := &Operator{Waived: Waivers, Client: kclient.Config{Brokers: c.ListenAddrs()}, Timeout: time.Nanosecond}
	if _, err := o.Acquire(t.Context()); err == nil || !strings.Contains(err.Error(), "under-replicated") {
		t.Errorf("error %v", err)
	}
}

// H7.
func TestChecksDoNotPassBlind(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", "load", "secret",
		kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: "loadscript-", Pattern: kmsg.ACLResourcePatternTypePrefixed,
			Operation: kmsg.ACLOperationAll, Allow: true}))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	config := kclient.Config{Brokers: c.ListenAddrs(), Security: client.Security{Mechanism: "PLAIN", User: "load", Password: "secret"}}
	for waived, want := range map[string]string{
		WaiveQuorum:     "--allow load --operation describe --operation describe-configs --topic '*'",
		WaiveTopics:     "--waive quorum", // kfake has no quorum
		"topics,quorum": "",
	} {
		o := &Operator{Waived: strings.Split(waived, ","), Client: config, Timeout: time.Hour}
		_, acquireErr := o.Acquire(t.Context())
		for _, err := range []error{o.CheckAccess(t.Context()), acquireErr} {
			if errors.Is(err, ErrUnsafe) != (want != "") || (err != nil && !strings.Contains(err.Error(), want)) {
				t.Errorf("--waive %s: %v, want %q", waived, err, want)
			}
		}
	}
}

// H8.
func TestNoOutageOfOtherTopics(t *testing.T) {
	t.Parallel()
	allow := func(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) kfake.ACL {
		return kfake.ACL{Resource: resource, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: op, Allow: true}
	}
	c, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "secret"),
		kfake.User("PLAIN", "load", "secret", allow(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "*"),
			allow(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster")))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	as := func(user string) kclient.Config {
		return kclient.Config{Brokers: c.ListenAddrs(), Security: client.Security{Mechanism: "PLAIN", User: user, Password: "secret"}}
	}
	admin, err := kadm.NewOptClient(as("admin").Opts("test")...)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	create := func(name string, replicas int16, minISR string) {
		if _, err := admin.CreateTopic(t.Context(), 1, replicas, map[string]*string{"min.insync.replicas": &minISR}, name); err != nil {
			t.Fatal(err)
		}
	}
	create("safe", 3, "2")
	create("single", 1, "1")
	create("strict", 3, "3")
	for _, c := range []struct{ user, own, waived, want string }{
		{"admin", "single", "", "1 topic without a replica to spare, such as strict (replication factor 3, min.insync.replicas 3)"},
		{"admin", "strict", "", "such as single (replication factor 1"},
		{"admin", "single,strict", "", ""},
		{"admin", "", WaiveReplicas, ""},
		{"load", "single,strict", "", "lacks DESCRIBE_CONFIGS on topic safe"},
		{"load", "", WaiveTopics, "1 topic without a replica to spare, such as single"},
	} {
		o := &Operator{Waived: []string{WaiveQuorum, c.waived}, OwnTopics: strings.Split(c.own, ","), Client: as(c.user), Timeout: time.Hour}
		_, acquireErr := o.Acquire(t.Context())
		for _, err := range []error{o.CheckAccess(t.Context()), acquireErr} {
			if errors.Is(err, ErrUnsafe) != (c.want != "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%+v: %v", c, err)
			}
		}
	}
}

func TestLaggingVoter(t *testing.T) {
	type voter = kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	state := func(id int32, end, fetched, caughtUp int64) voter {
		return voter{ReplicaID: id, LogEndOffset: end, LastFetchTimestamp: fetched, LastCaughtUpTimestamp: caughtUp}
	}
	for _, c := range []struct {
		third voter
		want  string
	}{
		{state(3, 100, 59_500, 59_500), ""},
		{state(3, 99, 59_900, 59_500), ""},
		{state(3, 100, 50_000, 50_000), "voter 3 of the metadata quorum is down"},
		{state(3, -1, -1, -1), "voter 3 of the metadata quorum is down"},
		{state(3, 20, 60_000, -1), "voter 3 of the metadata quorum has not caught up"},
	} {
		got := ""
		voters := []voter{state(1, 100, -1, -1), state(2, 100, 60_000, 60_000), c.third}
		if err := laggingVoter(kmsg.DescribeQuorumResponseTopicPartition{LeaderID: 1, HighWatermark: 100, CurrentVoters: voters}); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%+v: %q, want %q", c.third, got, c.want)
		}
	}
}

// An aborted run ends the load, and not the user's upgrade.
func TestCommandOutlivesTheLoad(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	load, abort := context.WithCancel(t.Context())
	defer abort()
	proceed := filepath.Join(t.TempDir(), "proceed")
	o := &Operator{Client: kclient.Config{Brokers: c.ListenAddrs()}, Timeout: time.Minute, Log: newLog(t), Note: func(format string, _ ...any) {
		abort()
		if strings.HasPrefix(format, "the load has ended") {
			_ = os.WriteFile(proceed, nil, 0o600) // otherwise the test times out
		}
	}}
	if err := o.Run(load, t.Context(), "until [ -e '"+proceed+"' ]; do sleep 0.05; done"); err != nil {
		t.Error(err)
	}
	if got := o.Aftermath(); got != "" {
		t.Errorf("aftermath %q", got)
	}
	want := "broker 0 (" + c.ListenAddrs()[0] + ") is down"
	c.Close()
	if got := o.Aftermath(); got != want {
		t.Errorf("aftermath %q, want %q", got, want)
	}
}

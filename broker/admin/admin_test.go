package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/streambus/streambus/tools/standins"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(16)
	goleak.VerifyTestMain(m)
}

func TestParsePosition(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)
	for s, want := range map[string]Position{
		"start": {Kind: AtStart}, "earliest": {Kind: AtStart}, "beginning": {Kind: AtStart}, "end": {Kind: AtEnd}, "latest": {Kind: AtEnd},
		"0": {}, "4711": {Offset: 4711}, "+5": {Offset: 5, Shift: true}, "-5": {Offset: -5, Shift: true},
		"@1700000000000":        {Kind: AtTime, Time: time.UnixMilli(1700000000000)},
		"@2026-11-24T10:00:00Z": {Kind: AtTime, Time: time.Date(2026, 11, 24, 10, 0, 0, 0, time.UTC)},
		"@-2h":                  {Kind: AtTime, Time: now.Add(-2 * time.Hour)},
		"38,000":                {Offset: 38000}, "1700000000000": {Offset: 1700000000000, Time: time.UnixMilli(1700000000000)},
		"2026-11-24 10:00:00.198": {Kind: AtTime, Time: now.Add(198*time.Millisecond - 2*time.Hour)},
		"2026-11-24 12:00:00 UTC": {Kind: AtTime, Time: now}, "2026-11-24T13:00+01:00": {Kind: AtTime, Time: now},
		"2026-11-24": {Kind: AtTime, Time: now.Add(-12 * time.Hour)}, "-7d": {Kind: AtTime, Time: now.AddDate(0, 0, -7)},
		"@-1w": {Kind: AtTime, Time: now.AddDate(0, 0, -7)}, "1d 2h ago": {Kind: AtTime, Time: now.Add(-26 * time.Hour)},
	} {
		if got, err := ParsePosition(s, now); err != nil || !got.Time.Equal(want.Time) || got.Kind != want.Kind ||
			got.Offset != want.Offset || got.Shift != want.Shift {
			t.Errorf("%q: %+v, %v; want %+v", s, got, err, want)
		}
	}
	for _, s := range []string{"", "x", "@", "@x", "@-", "@-x", "@--2h", "1.5", "99999999999999999999", "1 2", "-1 2h", "+-1", "@-5", "1,2", "7d", "-1d-1h", "2026-13-01"} {
		if got, err := ParsePosition(s, now); err == nil || !strings.Contains(err.Error(), "use start, end, an offset") {
			t.Errorf("%q: %+v, %v", s, got, err)
		}
	}
}

func TestParseQuota(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key, text string
		want      float64
	}{
		{"producer_byte_rate", "1", 1}, {"producer_byte_rate", "0", 0}, {"consumer_byte_rate", "10MB", 10_000_000},
		{"producer_byte_rate", "10MiB", 10_485_760}, {"producer_byte_rate", "2.5 kB/s", 2500},
		{"producer_byte_rate", "1.1MB", 1_100_000}, {"producer_byte_rate", "2.3GB", 2_300_000_000}, {"producer_byte_rate", "500kB", 500_000},
		{"producer_byte_rate", "500KB", 500_000}, {"producer_byte_rate", "1KiB", 1024},
		{"producer_byte_rate", "1GiB", 1 << 30}, {"producer_byte_rate", "7B", 7},
		{"request_percentage", "50", 50}, {"request_percentage", "12.5%", 12.5},
		{"controller_mutation_rate", "0.5", 0.5}, {"connection_creation_rate", "20", 20},
	} {
		if got, err := ParseQuota(c.key, c.text); err != nil || got != c.want {
			t.Errorf("%s=%s: %v, %v; want %v", c.key, c.text, got, err, c.want)
		}
	}
	for _, c := range []struct{ key, text, wantText string }{
		{"producer_byte_rate", "", "10MB"}, {"producer_byte_rate", "10mb", "10MB"}, {"producer_byte_rate", "10M", "MiB"},
		{"producer_byte_rate", "1 0MB", "10MB"},
		{"producer_byte_rate", "-1", "bytes per second"}, {"producer_byte_rate", "1e6", "bytes per second"},
		{"producer_byte_rate", "NaN", "bytes per second"},
		{"producer_byte_rate", "MB", "bytes per second"}, {"producer_byte_rate", "5%", "bytes per second"},
		{"producer_byte_rate", strings.Repeat("9", 400), "too large"},
		{"request_percentage", "5MB", "percent"}, {"controller_mutation_rate", "5%", "a rate per second"},
		{"connection_creation_rate", "1kB", "a rate per second"},
	} {
		if got, err := ParseQuota(c.key, c.text); err == nil || !strings.Contains(err.Error(), c.wantText) {
			t.Errorf("%s=%s: %v, %v; want an error with %q", c.key, c.text, got, err, c.wantText)
		}
	}
}

func TestParseTopicPartitions(t *testing.T) {
	t.Parallel()
	for s, want := range map[string][]int32{"a": nil, "a:0": {0}, "a:0,5,2": {0, 5, 2}, " a : 1 2, a-3 ": {1, 2, 3}} {
		topic, got, err := ParseTopicPartitions(s)
		if diff := cmp.Diff(want, got); err != nil || topic != "a" || diff != "" {
			t.Errorf("%q: %q, %v\n%s", s, topic, err, diff)
		}
	}
	for _, s := range []string{"", ":", "a:", ":1", "a:x", "a:-1", "a:1,", "a:2147483648"} {
		if _, _, err := ParseTopicPartitions(s); err == nil {
			t.Errorf("%q was accepted", s)
		}
	}
}

// TestErrorsSayWhatToDo checks that common errors get advice and still match their error codes.
func TestErrorsSayWhatToDo(t *testing.T) {
	t.Parallel()
	c := connect(t, Options{Brokers: []string{"h:1"}, Timeout: time.Second})
	for err, wantText := range map[error]string{
		kerr.UnknownTopicOrPartition:                          "topic list",
		fmt.Errorf("x: %w", kerr.NonEmptyGroup):               "stop the group's members",
		context.DeadlineExceeded:                              "--timeout",
		&net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}: "waiting for other brokers",
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}:   "is the broker running",
		errors.New("request key is unknown"):                  "cluster api-versions",
		errors.New("something else"):                          "something else",
		kerr.TopicAuthorizationFailed:                         "--sasl-user",
		errors.New("broker is too old; the broker has alre…"): "does not support this request",
	} {
		got := c.explain("do it", err)
		if !strings.HasPrefix(got.Error(), "do it: ") || !strings.Contains(got.Error(), wantText) {
			t.Errorf("%v: got %v, want %q in it", err, got, wantText)
		}
		var code *kerr.Error
		if errors.As(err, &code) && !errors.Is(got, code) {
			t.Errorf("%v no longer wraps %v", got, code)
		}
	}
	if c.explain("x", nil) != nil || c.responseError("x", 0, nil) != nil {
		t.Error("a nil error became an error")
	}
	message := "because"
	if err := c.responseError("x", kerr.PolicyViolation.Code, &message); !strings.Contains(err.Error(), message) ||
		!errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("%v", err)
	}
	if err := c.responseError("x", kerr.InvalidRequest.Code, &message); err.Error() != "x: INVALID_REQUEST: because" ||
		!errors.Is(err, kerr.InvalidRequest) {
		t.Errorf("want only the broker's message: %v", err)
	}
}

// TestHTTPIsNoBroker checks the error for connecting to the metrics port.
func TestHTTPIsNoBroker(t *testing.T) {
	t.Parallel()
	c := connect(t, Options{Brokers: []string{standins.HTTP(t)}, Timeout: time.Minute})
	if _, err := c.Users(t.Context()); !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), "speaks HTTP") {
		t.Errorf("%v", err)
	}
}

// TestIgnoreLeaderless checks that leaderless partitions are not reported again as a ListOffsets failure.
func TestIgnoreLeaderless(t *testing.T) {
	t.Parallel()
	none, other := kadm.ShardError{Err: kerr.LeaderNotAvailable}, kadm.ShardError{Err: kerr.TopicAuthorizationFailed}
	if err := ignoreLeaderless(&kadm.ShardErrors{Errs: []kadm.ShardError{none, none}}); err != nil {
		t.Error(err)
	}
	if err := ignoreLeaderless(&kadm.ShardErrors{Errs: []kadm.ShardError{none, other}}); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Error(err)
	}
}

func connect(t *testing.T, o Options) *Client {
	t.Helper()
	c, err := Connect(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestTimeoutCounts checks that Timeout also bounds the wait for a broker that accepts connections but never responds.
func TestTimeoutCounts(t *testing.T) {
	t.Parallel()
	c := connect(t, Options{Brokers: []string{"h:1"}, Timeout: 3 * time.Second})
	if d := c.kgo.OptValue(kgo.RequestTimeoutOverhead); d != 3*time.Second {
		t.Errorf("a connection waits %v for its first response", d)
	}
}

func TestBadOptions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	junk := filepath.Join(dir, "junk")
	if err := os.WriteFile(junk, []byte("junk"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, o := range map[string]Options{
		"certificate without key": {CertFile: junk},
		"key without certificate": {KeyFile: junk},
		"invalid certificate":     {CertFile: junk, KeyFile: junk},
		"invalid CA file":         {CAFile: junk},
		"no such file":            {CAFile: filepath.Join(dir, "none")},
		"user without password":   {User: "u"},
		"no password file":        {SASL: "PLAIN", User: "u"},
		"password file missing":   {SASL: "PLAIN", User: "u", PasswordFile: filepath.Join(dir, "none")},
		"mechanism":               {SASL: "GSSAPI", User: "u", PasswordFile: junk},
		"address":                 {Brokers: []string{"h:99999"}},
	} {
		if c, err := Connect(o); !errors.Is(err, ErrOptions) {
			t.Errorf("%s: %v", name, err)
			if c != nil {
				c.Close()
			}
		}
	}
	if _, err := (ACL{Principal: "alice"}).encode(true); !errors.Is(err, ErrOptions) {
		t.Errorf("a principal without a type: %v", err)
	}
	if err := (Resource{Broker: "one"}).check(); !errors.Is(err, ErrOptions) {
		t.Errorf("a non-numeric broker ID: %v", err)
	}
	long := map[string]string{"leader.replication.throttled.replicas": strings.Repeat("1:1,", 10_000)}
	// fails before any request
	if _, err := new(Client).AlterSettings(t.Context(), Resource{Topic: "t"}, long, nil, false); !errors.Is(err, ErrOptions) {
		t.Errorf("a value that is too long to be sent: %v", err)
	}
}

// TestPartialSuccess checks that a batch call returns rows for its successes and an error for each failure.
func TestPartialSuccess(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "there"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	c := connect(t, Options{Brokers: cluster.ListenAddrs()})
	made, err := c.CreateTopics(t.Context(), NewTopic{Partitions: 1, Replication: 1}, "new", "there")
	if len(made) != 1 || made[0].Topic != "new" || !errors.Is(err, kerr.TopicAlreadyExists) ||
		!strings.Contains(err.Error(), "create topic there") {
		t.Errorf("%+v, %v", made, err)
	}
	gone, err := c.DeleteTopics(t.Context(), false, "new", "none")
	if len(gone) != 1 || gone[0].Name != "new" || !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("%+v, %v", gone, err)
	}
	described, err := c.Partitions(t.Context(), "there", "none")
	if len(described) != 1 || described[0].End != 0 || !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("%+v, %v", described, err)
	}
	if n, err := c.Consume(t.Context(), ConsumeOptions{Topic: "there", ToEnd: true}, nil); n != 0 || err != nil {
		t.Errorf("an empty topic to its end: %d, %v", n, err)
	}
	in := strings.NewReader("one\ntwo\nthree")
	sent, err := c.Produce(t.Context(), ProduceOptions{Topic: "there", Partition: -1, Layout: "%v\n"}, in)
	if err != nil || len(sent) != 1 || sent[0].Records != 3 {
		t.Errorf("a last line without a newline: %+v, %v", sent, err)
	}
	enough := errors.New("enough")
	if n, err := c.Consume(t.Context(), ConsumeOptions{Topic: "there", From: Position{Kind: AtStart}},
		func(*Record) error { return enough }); n != 0 || !errors.Is(err, enough) {
		t.Errorf("%d, %v", n, err)
	}
	if _, err := c.Trim(t.Context(), "there", nil, Position{Kind: AtStart}); err == nil {
		t.Error("trimming to the start offset was accepted")
	}
}

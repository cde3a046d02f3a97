package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/broker/internal/tier/status"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/internal/text"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Bucket is the state of a cluster's tiered storage and backups.
type Bucket struct {
	URL string `json:"url"`
	// "off", "enabling" (not all brokers have reached the bucket yet), "owner", or "detached" (the cluster only reads it)
	State            string        `json:"state"`
	LastBackup       time.Time     `json:"last_backup,omitzero"`
	BackupAgeSeconds float64       `json:"backup_age_seconds"` // -1 without a backup
	LagBytes         int64         `json:"lag_bytes"`          // of all tiered topics
	LagSeconds       float64       `json:"lag_seconds"`        // of the topic that lags most
	MissingObjects   int64         `json:"missing_objects"`    // or corrupt, as of the last garbage collection
	Topics           []BucketTopic `json:"topics"`
	Warnings         []string      `json:"warnings"` // with advice
	// Exclusions name the topics whose settings keep records out of the backups. Their lag counts, but is no warning.
	Exclusions []string `json:"exclusions"`

	reported map[string]status.Topic // the brokers' sums, by topic
}

// BucketTopic is a topic that is tiered, or that has records.
type BucketTopic struct {
	Topic       string  `json:"topic"`
	RemoteBytes int64   `json:"remote_bytes"`
	LagBytes    int64   `json:"lag_bytes"`   // of the acknowledged records that are not uploaded
	LagSeconds  float64 `json:"lag_seconds"` // how long the oldest of them has waited
}

// bucketReport is one broker's response.
type bucketReport struct {
	id         int32
	controller bool
	status.Broker
	topics map[string]status.Topic
	err    error
}

// Bucket asks all live brokers about tiered storage. A broker that does not respond becomes a warning. Only StreamBus
// supports it.
func (c *Client) Bucket(ctx context.Context) (Bucket, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, _, err := c.nodes(ctx)
	if err != nil {
		return Bucket{}, err
	}
	nodes = slices.DeleteFunc(nodes, func(n Node) bool { return n.State != "here" })
	reports := make([]bucketReport, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		reports[i].id, reports[i].controller = n.ID, n.Controller
		wg.Go(func() { reports[i].err = c.askBucket(ctx, &reports[i]) })
	}
	wg.Wait()
	return mergeBucket(reports)
}

func (c *Client) askBucket(ctx context.Context, r *bucketReport) error {
	what := fmt.Sprintf("describe the bucket on broker %d", r.id)
	query := kafka.ConfigQuery{Type: kmsg.ConfigResourceType(status.ResourceType)}
	entries, err := query.DescribeOne(ctx, retrying{c.kgo.Broker(int(r.id))}, "")
	if errors.Is(err, kerr.InvalidRequest) {
		return fmt.Errorf("%s: %w: it is not StreamBus, or an older release", what, ErrUnsupported)
	}
	r.topics = map[string]status.Topic{}
	for _, entry := range entries {
		value := []byte(deref(entry.Value, ""))
		if name, ok := strings.CutPrefix(entry.Name, status.TopicPrefix); ok {
			var t status.Topic
			err = errors.Join(err, json.Unmarshal(value, &t))
			r.topics[name] = t
		} else if entry.Name == status.BrokerEntry {
			err = errors.Join(err, json.Unmarshal(value, &r.Broker))
		}
	}
	return c.explain(what, err)
}

// mergeBucket fails only if no broker has reported.
func mergeBucket(reports []bucketReport) (Bucket, error) {
	topics := map[string]status.Topic{}
	b := Bucket{BackupAgeSeconds: -1, Topics: []BucketTopic{}, Warnings: []string{}, Exclusions: []string{},
		reported: topics}
	var chosen *bucketReport // the controller, if it has reported
	var failure error
	for i, r := range reports {
		if r.err != nil {
			failure = cmp.Or(failure, r.err)
			b.Warnings = append(b.Warnings, fmt.Sprintf("The figures lack the partitions that broker %d leads: %v.", r.id, r.err))
			continue
		}
		if chosen == nil || r.URL != "" && (r.controller || chosen.URL == "") {
			chosen = &reports[i]
		}
		for name, t := range r.topics {
			sum := topics[name]
			topics[name] = status.Topic{RemoteBytes: sum.RemoteBytes + t.RemoteBytes, LagBytes: sum.LagBytes + t.LagBytes,
				LagMs: max(sum.LagMs, t.LagMs), UntieredBytes: sum.UntieredBytes + t.UntieredBytes, Hold: cmp.Or(sum.Hold, t.Hold)}
		}
	}
	if chosen == nil {
		return Bucket{}, cmp.Or(failure, fmt.Errorf("describe the bucket: %w", ErrUnreachable))
	}
	b.URL, b.State, b.MissingObjects = chosen.URL, chosen.State, chosen.MissingObjects
	if chosen.BackupMs != 0 {
		b.LastBackup, b.BackupAgeSeconds = time.UnixMilli(chosen.BackupMs).UTC(), float64(chosen.BackupAgeMs)/1000
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		sum := topics[name]
		t := BucketTopic{name, sum.RemoteBytes, sum.LagBytes + sum.UntieredBytes, float64(sum.LagMs) / 1000}
		b.Topics, b.LagBytes, b.LagSeconds = append(b.Topics, t), b.LagBytes+sum.LagBytes, max(b.LagSeconds, t.LagSeconds)
		setting := sum.Setting
		if sum.UntieredBytes > 0 {
			setting = "remote.storage.enable=false"
		}
		if setting != "" {
			b.Exclusions = append(b.Exclusions, fmt.Sprintf("No backup has %d bytes of %s, because of %s.", t.LagBytes, name, setting))
		}
	}
	for _, r := range reports {
		if r.err == nil && r.URL != b.URL {
			b.Warnings = append(b.Warnings, fmt.Sprintf("Broker %d has another remote.storage.url than broker %d: %s.",
				r.id, chosen.id, cmp.Or(r.URL, "none")))
		}
	}
	b.Warnings = append(b.diagnose(chosen.Broker), b.Warnings...)
	return b, nil
}

func (b *Bucket) diagnose(s status.Broker) []string {
	warnings := []string{}
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	// A job is late after two more intervals, and a minute for a slow store.
	late := func(seconds float64, intervalMs int64) bool { return seconds > float64(3*intervalMs)/1000+60 }
	age := func(seconds float64) time.Duration { return time.Duration(seconds) * time.Second }
	switch s.State {
	case status.Enabling:
		warn("Nothing is uploaded or backed up until every broker has reached the bucket; the controller's log says what is missing.")
	case status.Detached:
		warn("The cluster is detached from the bucket: it reads, but uploads and backs up nothing, and its disks keep all new " +
			"records. See `streambus bucket claim --help`.")
	case status.Owner:
		if late(b.BackupAgeSeconds, s.BackupIntervalMs) {
			warn("The last backup is %v old, so a restore would lose everything since.", age(b.BackupAgeSeconds))
		}
		var behind float64
		for _, t := range b.Topics {
			if hold := b.reported[t.Topic].Hold; hold.Reason != "" {
				warn("No backup has %d bytes of %s, whose upload has waited %v for %s.", t.LagBytes, t.Topic, age(t.LagSeconds), hold.Reason)
			} else if hold.Setting == "" {
				behind = max(behind, t.LagSeconds)
			}
		}
		if late(behind, s.UploadIntervalMs) {
			warn("Uploads are %v behind, and local disks fill meanwhile; the brokers' logs give the reason.", age(behind))
		}
	}
	if s.MissingObjects > 0 {
		warn("The bucket lacks %s; `streambus bucket verify` lists them.", text.Plural(int(s.MissingObjects), "intact object"))
	}
	for _, f := range s.Failures {
		warn("The last %s.", f)
	}
	return warnings
}

// AwaitBackup returns when a backup holds all acknowledged records of the tiered topics. Clients must have stopped, or there
// may never be such a moment. It fails if remote.log.copy.disable holds records back. waiting, which may be nil, gets each
// intermediate state.
func (c *Client) AwaitBackup(ctx context.Context, waiting func(Bucket)) error {
	return c.AwaitBackupExcept(ctx, waiting)
}

// AwaitBackupExcept is AwaitBackup without the topics in except.
func (c *Client) AwaitBackupExcept(ctx context.Context, waiting func(Bucket), except ...string) error {
	const settle = time.Second // leaders notice new records sooner than this
	var since time.Time        // everything has been uploaded since then
	for {
		asked := time.Now()
		b, err := c.Bucket(ctx)
		if err != nil {
			return err
		}
		if b.State == status.Off || b.State == status.Detached {
			return fmt.Errorf("wait for a backup: the cluster writes none, because its bucket is %s", b.State)
		}
		pending, err := b.pending(except)
		if err != nil {
			return fmt.Errorf("wait for a backup: %w", err)
		}
		topics, err := c.allTopics(ctx)
		if err != nil {
			return err
		}
		if names := leaderlessTopics(topics, except); len(names) > 0 {
			pending = true
			b.Warnings = append(b.Warnings, fmt.Sprintf("The lag of %s is unknown, because a partition has no leader.",
				strings.Join(names, ", ")))
		}
		switch age := time.Duration(b.BackupAgeSeconds * float64(time.Second)); {
		case pending || b.State != status.Owner:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case age >= 0 && asked.Sub(since) > age+settle:
			return nil
		}
		if waiting != nil {
			waiting(b)
		}
		if sleep.For(ctx, settle/4) != nil {
			return c.explain("wait for a backup", ctx.Err())
		}
	}
}

// leaderlessTopics names the topics, other than those in except, that have a partition without a leader.
func leaderlessTopics(topics []kmsg.MetadataResponseTopic, except []string) (names []string) {
	for _, t := range topics {
		if name := deref(t.Topic, ""); !slices.Contains(except, name) &&
			slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 }) {
			names = append(names, name)
		}
	}
	return names
}

// pending reports whether records, other than those of the topics in except, await their upload or may do so. It fails if
// some never will be uploaded.
func (b *Bucket) pending(except []string) (pending bool, err error) {
	var excluded []string
	warnings := len(b.Warnings)
	for _, t := range b.Topics {
		switch sum := b.reported[t.Topic]; {
		case !slices.Contains(except, t.Topic):
			pending = pending || sum.LagBytes > 0
			if sum.Setting != "" {
				excluded = append(excluded, fmt.Sprintf("%s (%s)", t.Topic, sum.Setting))
			}
		case sum.Reason != "":
			warnings--
		}
	}
	if len(excluded) > 0 {
		return true, fmt.Errorf("no backup will have the newest records of %s. Change the setting, or accept that with --except TOPIC",
			strings.Join(excluded, ", "))
	}
	return pending || warnings > 0, nil
}

// ClaimBucket makes a detached cluster the owner of its bucket, which detaches any other. It first checks that the previous
// owner has stopped and has deleted nothing that this cluster needs, unless force is set. That can take longer than the
// client's timeout; waiting, which may be nil, is called every few seconds meanwhile.
func (c *Client) ClaimBucket(ctx context.Context, force bool, waiting func()) error {
	const what = "claim the bucket"
	value := status.ClaimChecked
	if force {
		value = status.ClaimForced
	}
	for {
		limited, done := c.withTimeout(ctx)
		update := kafka.ConfigUpdate{Type: kmsg.ConfigResourceType(status.ResourceType)}
		err := update.AlterOne(limited, c.kgo, "", kafka.Change{Name: status.ClaimKey, Value: &value})
		done()
		switch refusal, _ := errors.AsType[kafka.BrokerError](err); {
		case errors.Is(err, kafka.ErrOmitted):
			return fmt.Errorf("%s: %w", what, ErrUnsupported)
		case refusal.Code == kerr.PolicyViolation:
			return errors.New(refusal.Message)
		case !errors.Is(err, kerr.OperationNotAttempted):
			return c.explain(what, err)
		case waiting != nil:
			waiting()
		}
	}
}

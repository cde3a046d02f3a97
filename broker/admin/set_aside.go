package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/broker/internal/base/setaside"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OldCopy is a directory in a broker's set-aside/. Times are in RFC 3339, and empty if they are unknown or do not apply.
type OldCopy struct {
	Broker    int32  `json:"broker"`
	Name      string `json:"name"`
	Partition string `json:"partition"`
	// State is "pending", "unconfirmed", "kept" or "last_copy". The broker deletes the first two by itself.
	State string `json:"state"`
	Bytes int64  `json:"bytes"`
	Since string `json:"since"`
	// Expires is the earliest time at which retention deletes the copy.
	Expires string `json:"expires"`
}

// OldCopyContents summarizes the batch headers of an OldCopy.
type OldCopyContents struct {
	Broker      int32  `json:"broker"`
	State       string `json:"state"`
	StartOffset int64  `json:"start_offset"`
	EndOffset   int64  `json:"end_offset"`
	Records     int64  `json:"records"`
	// Oldest and Newest are the timestamps of batches.
	Oldest string `json:"oldest"`
	Newest string `json:"newest"`
	// Corrupt says that some bytes are no batch, as after a torn write. The summary omits what follows them in their file.
	Corrupt bool   `json:"corrupt"`
	Path    string `json:"path"`
}

// OldCopies lists the old copies on some brokers, or on all. If a broker cannot be asked, it returns those of the others with the
// error. Only StreamBus supports it.
func (c *Client) OldCopies(ctx context.Context, brokers ...int32) (all []OldCopy, err error) {
	describing, done := c.withTimeout(ctx)
	defer done()
	nodes, _, _, err := describeNodes(describing, c)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, id := range brokers {
		errs = append(errs, checkKnown(nodes, id))
	}
	for _, n := range nodes {
		if len(brokers) > 0 && !slices.Contains(brokers, n.ID) {
			continue
		}
		if n.State != "here" {
			errs = append(errs, fmt.Errorf("the old copies on broker %d are unknown, because it is down; --broker selects the others", n.ID))
			continue
		}
		some, err := c.describeCopies(ctx, n.ID, setaside.List)
		errs = append(errs, err)
		for _, x := range some {
			all = append(all, OldCopy{n.ID, x.Name, x.Partition, x.State, x.Bytes, formatKnownTime(x.Since), formatKnownTime(x.Expires)})
		}
	}
	return all, errors.Join(errs...)
}

// InspectOldCopy has a broker read the batch headers of one of its old copies.
func (c *Client) InspectOldCopy(ctx context.Context, broker int32, name string) (OldCopyContents, error) {
	found, err := c.describeCopies(ctx, broker, setaside.Inspect, name)
	if err != nil {
		return OldCopyContents{}, err
	}
	if len(found) == 0 {
		return OldCopyContents{}, fmt.Errorf("broker %d has no old copy %q", broker, name)
	}
	x := found[0]
	out := OldCopyContents{Broker: broker, State: x.State, StartOffset: x.Start, EndOffset: x.End, Records: x.Records,
		Corrupt: x.Corrupt, Path: x.Path}
	if x.NewestMs > 0 {
		out.Oldest, out.Newest = formatKnownTime(time.UnixMilli(x.OldestMs)), formatKnownTime(time.UnixMilli(x.NewestMs))
	}
	return out, nil
}

// DeleteOldCopy deletes an old copy in any state, even the last copy of its records. It succeeds if there is no such copy. The
// broker frees the space in the background.
func (c *Client) DeleteOldCopy(ctx context.Context, broker int32, name string) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	what := fmt.Sprintf("delete the old copy %s on broker %d", name, broker)
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: setaside.DeleteDir,
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: name, Partitions: []int32{0}}}}}
	resp, err := req.RequestWith(ctx, retrying{c.kgo.Broker(int(broker))})
	if err != nil {
		return c.explain(what, err)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return c.explain(what, kafka.ErrOmitted)
	}
	switch err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); {
	case errors.Is(err, kerr.LogDirNotFound):
		return fmt.Errorf("%s: %w; it runs an older release, or is not StreamBus", what, ErrUnsupported)
	case errors.Is(err, kerr.KafkaStorageError):
		return fmt.Errorf("%s: %w; the broker's log has the cause", what, err)
	default:
		return c.explain(what, err)
	}
}

// describeCopies sends one broker a request of package setaside.
func (c *Client) describeCopies(ctx context.Context, broker int32, action string, names ...string) ([]setaside.Copy, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	what := fmt.Sprintf("%s old copies on broker %d", action, broker)
	query := kafka.ConfigQuery{Type: kmsg.ConfigResourceType(setaside.ResourceType), Keys: names}
	entries, err := query.DescribeOne(ctx, retrying{c.kgo.Broker(int(broker))}, action)
	if errors.Is(err, kerr.InvalidRequest) {
		return nil, fmt.Errorf("%s: %w; it runs an older release, or is not StreamBus", what, ErrUnsupported)
	} else if err != nil {
		return nil, c.explain(what, err)
	}
	all := make([]setaside.Copy, len(entries))
	for i, entry := range entries {
		if err := json.Unmarshal([]byte(deref(entry.Value, "")), &all[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
		if all[i].Error != "" {
			return nil, fmt.Errorf("%s: %s: %s", what, all[i].Name, all[i].Error)
		}
	}
	return all, nil
}

func formatKnownTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

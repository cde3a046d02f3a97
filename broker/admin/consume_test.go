package admin

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/sleep"
)

// TestConsumeEndsAfterTrim checks that ToEnd finishes when the remaining records are deleted.
func TestConsumeEndsAfterTrim(t *testing.T) {
	t.Parallel()
	cluster, c := fake(t, "t")
	if err := c.kgo.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	other := connect(t, Options{Brokers: cluster.ListenAddrs()})
	cluster.ControlKey(1, func(kmsg.Request) (kmsg.Response, error, bool) { // delete the records before the first fetch
		cluster.SleepControl(func() {
			if _, err := other.Trim(t.Context(), "t", nil, Position{Kind: AtEnd}); err != nil {
				t.Error(err)
			}
		})
		return nil, nil, false
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n, err := c.Consume(ctx, ConsumeOptions{Topic: "t", From: Position{Kind: AtStart}, ToEnd: true}, func(*Record) error { return nil })
	if n != 0 || err != nil || ctx.Err() != nil {
		t.Errorf("%d records, %v, %v", n, err, ctx.Err())
	}
}

// write produces a record to t-0.
func write(t *testing.T, c *Client, value string) {
	t.Helper()
	if _, err := c.Produce(t.Context(), ProduceOptions{Topic: "t", Partition: 0, Layout: "%v\n"}, strings.NewReader(value)); err != nil {
		t.Error(err)
	}
}

// TestConsumeDeletedTopic checks that Consume fails when its topic is deleted.
func TestConsumeDeletedTopic(t *testing.T) {
	t.Parallel()
	for _, group := range []string{"", "g"} {
		t.Run("group "+group, func(t *testing.T) {
			t.Parallel() // confirmDeleted retries for the whole timeout
			cluster, _ := fake(t, "t")
			c := connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: 10 * time.Second})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			write(t, c, "x")
			n, err := c.Consume(ctx, ConsumeOptions{Topic: "t", From: Position{Kind: AtStart}, Group: group}, func(r *Record) error {
				go func() {
					if _, err := c.DeleteTopics(t.Context(), false, "t"); err != nil {
						t.Error(err)
					}
				}()
				return nil
			})
			if !errors.Is(err, kerr.UnknownTopicOrPartition) || n != 1 {
				t.Errorf("%d records, %v", n, err)
			}
		})
	}
}

// TestConsumeRecreatedTopic checks that Consume reads a recreated topic from its start.
func TestConsumeRecreatedTopic(t *testing.T) {
	t.Parallel()
	_, c := fake(t, "t")
	write(t, c, "old")
	write(t, c, "old")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n, err := c.Consume(ctx, ConsumeOptions{Topic: "t", From: Position{Kind: AtStart}, Max: 3}, func(r *Record) error {
		if string(r.Value) == "old" && r.Offset == 1 {
			_, err := c.DeleteTopics(t.Context(), false, "t")
			_, err2 := c.CreateTopics(t.Context(), NewTopic{Partitions: 2, Replication: 1}, "t")
			write(t, c, "new")
			return errors.Join(err, err2)
		}
		return nil
	})
	if n != 3 || err != nil || ctx.Err() != nil {
		t.Errorf("%d records, %v, %v", n, err, ctx.Err())
	}
}

// TestConsumeDropped checks that a member rejoins after its group has removed it.
func TestConsumeDropped(t *testing.T) {
	t.Parallel()
	_, c := fake(t, "t")
	c.opts = append(c.opts, kgo.HeartbeatInterval(10*time.Millisecond))
	write(t, c, "first")
	var others sync.WaitGroup
	defer others.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	member := func() string {
		groups, err := c.kadm.DescribeGroups(ctx, "g")
		if err != nil {
			t.Error(err)
		}
		if g := groups["g"]; g.State == "Stable" && len(g.Members) == 1 {
			return g.Members[0].MemberID
		}
		return ""
	}
	old, last := "", false
	_, err := c.Consume(ctx, ConsumeOptions{Topic: "t", From: Position{Kind: AtStart}, Group: "g"}, func(r *Record) error {
		switch {
		case string(r.Value) == "last":
			last = true
			cancel()
		case old == "":
			old = member()
			leave := kmsg.NewPtrLeaveGroupRequest()
			leave.Group, leave.Members = "g", []kmsg.LeaveGroupRequestMember{{MemberID: old}}
			if _, err := c.kgo.Request(ctx, leave); err != nil {
				return err
			}
			others.Go(func() {
				for now := ""; now == "" || now == old; now = member() {
					if sleep.For(ctx, 10*time.Millisecond) != nil {
						return
					}
				}
				write(t, c, "last")
			})
		}
		return nil
	})
	if err != nil || !last {
		t.Errorf("rejoined: %v; %v", last, err)
	}
}

// A member commits whenever it is idle, so Consume must not be idle between the partitions of one response.
func TestConsumeIdlesOncePerResponse(t *testing.T) {
	t.Parallel()
	const partitions = 500
	_, c := interleavedLetters(t, partitions, 1)
	idle := 0
	o := ConsumeOptions{Topic: "jobs", ToEnd: true, Idle: func() error { idle++; return nil }}
	if n, err := c.Consume(t.Context(), o, func(*Record) error { return nil }); n != partitions || err != nil || idle > 2 {
		t.Errorf("got %d records, %v; idle %d times", n, err, idle)
	}
}

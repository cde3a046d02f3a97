package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// fuse is a context that ends once its deadline has been read a number of times. Each request does that for its timeout, so
// successive lengths interrupt a command at successive requests.
type fuse struct {
	context.Context
	left   atomic.Int64
	cancel context.CancelFunc
}

func (f *fuse) Deadline() (time.Time, bool) {
	if f.left.Add(-1) < 0 {
		f.cancel()
	}
	return f.Context.Deadline()
}

// interrupt runs a command with longer and longer fuses until it is done, and checks after each run.
func interrupt(t *testing.T, stride int64, command func(context.Context) error, check func() (done bool)) {
	for n := int64(0); ; n += stride {
		f := &fuse{}
		f.Context, f.cancel = context.WithCancel(harness.Context(t))
		f.left.Store(n)
		err := command(f)
		interrupted := f.left.Load() < 0
		f.cancel()
		if !interrupted && err != nil {
			t.Fatal(err)
		}
		if check() || !interrupted {
			t.Logf("%d runs", n/stride+1)
			return
		}
	}
}

// Wherever a reversal stops, the unmirrored record is in the topic or in the file, and the next run completes it.
func TestStandbyReverseInterrupted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b, dir := startSite(t), startSite(t), t.TempDir()
	a.create(nil, "kept", "t")
	a.write("t", "one")
	b.takeOver(a)
	a.write("t", "unmirrored")
	b.write("t", "two")
	before, err := a.adm.ListTopics(a.ctx)
	a.must(err)
	interrupt(t, 1, func(ctx context.Context) error {
		_, err := a.ReverseMirror(ctx, b.Client, standbyOptions, admin.ReverseOptions{Save: dir})
		return err
	}, func() bool {
		topics, err := a.adm.ListTopics(a.ctx)
		a.must(err)
		if topics["t"].ID != before["t"].ID && !slices.Equal(savedValues(t, dir, "t", "unmirrored"), []string{"unmirrored"}) {
			t.Fatal("the topic is deleted, and its record is not saved")
		}
		return false
	})
	a.takeOver(b)
	a.want("t", "one two")
}

// A cutover that comes just before the request with which a reversal or a rebuild deletes a topic keeps that topic, even if
// another reversal has fenced it again.
func TestMirrorDeletionLosesToCutover(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, fenced := range []string{"false", "true"} {
		t.Run("mirror.enable="+fenced, func(t *testing.T) { testDeletionLosesToCutover(t, fenced) })
	}
}

func testDeletionLosesToCutover(t *testing.T, fenced string) {
	t.Parallel()
	a, b := startSite(t), startSite(t)
	a.create(nil, "t")
	a.write("t", "one")
	b.takeOver(a)
	a.write("t", "unmirrored")
	b.write("t", "two")
	deleting, opened := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() { close(deleting); <-opened })
	held, err := admin.Connect(admin.Options{Brokers: a.addrs, Timeout: harness.Timeout, Dial: func(ctx context.Context) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", a.addrs[0])
		return beforeDeletion{conn, hold}, err
	}})
	a.must(err)
	defer held.Close()
	result, dir := make(chan error, 1), t.TempDir()
	go func() {
		_, err := held.ReverseMirror(a.ctx, b.Client, standbyOptions, admin.ReverseOptions{Save: dir})
		result <- err
	}()
	select {
	case <-deleting:
	case err := <-result:
		t.Fatalf("the reversal deleted nothing: %v", err)
	}
	_, err = a.AlterSettings(a.ctx, admin.Resource{Topic: "t"}, map[string]string{"mirror.enable": "false"}, nil, false)
	a.must(err)
	a.write("t", "acknowledged")
	_, err = a.AlterSettings(a.ctx, admin.Resource{Topic: "t"}, map[string]string{"mirror.enable": fenced}, nil, false)
	a.must(err)
	close(opened)
	wantError(t, <-result, "topic t has been cut over")
	a.want("t", "one unmirrored acknowledged")
}

// beforeDeletion is a connection that calls a function before it sends a DeleteTopics request.
type beforeDeletion struct {
	net.Conn
	call func()
}

func (c beforeDeletion) Write(request []byte) (int, error) {
	if wire.Key(binary.BigEndian.Uint16(request[4:])) == wire.KeyDeleteTopics {
		c.call()
	}
	return c.Conn.Write(request)
}

// The condition of a deletion reaches the controller through any broker.
func TestMirrorConditionalDeletion(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	s := newSite(t, c.Brokers[0].Endpoint)
	for i, b := range c.Brokers {
		for mirrored, want := range map[string]wire.ErrorCode{"true": wire.CodeNone, "false": wire.CodePolicyViolation} {
			created, err := s.adm.CreateTopic(s.ctx, 1, 3, map[string]*string{"mirror.enable": &mirrored}, fmt.Sprint(mirrored, i))
			s.must(err)
			var resp wire.DeleteTopicsResponse
			harness.Dial(t, b.Endpoint).Call(6, &wire.DeleteTopicsRequest{TimeoutMs: int32(harness.Timeout.Milliseconds()),
				Topics: []wire.DeleteTopicsRequestTopic{{Name: new(api.OnlyIfMirror + "0"), TopicID: wire.UUID(created.ID)}}}, &resp)
			if resp.Topics[0].ErrorCode != want {
				t.Errorf("broker %d, mirror.enable=%s: %+v", i, mirrored, resp)
			}
		}
	}
}

// startStaleCopy starts two clusters. The target's copy of the compacted topic t has a key that the source lacks.
func startStaleCopy(t *testing.T, targetSettings ...string) (source, target *site) {
	source, target = startSite(t), startSite(t, targetSettings...)
	now := time.Now()
	fill := func(s *site, settings map[string]string, keys ...string) {
		s.create(settings, "t")
		for offset, key := range keys {
			var builder batch.Builder
			builder.Add(now, []byte(key), []byte(key))
			records := builder.Batch()
			req := harness.ProduceRequest("t", 0, records)
			if s == target {
				records.Stamp(batch.Offset(offset), 0)
				req.TransactionalID = []byte(api.MirrorID)
			}
			var resp wire.ProduceResponse
			harness.Dial(t, s.addrs[0]).Call(9, req, &resp)
			if resp.Topics[0].Partitions[0].ErrorCode != wire.CodeNone {
				t.Fatalf("%+v", resp)
			}
		}
	}
	fill(source, map[string]string{"cleanup.policy": "compact"}, "kept", "last")
	fill(target, map[string]string{"cleanup.policy": "compact", "mirror.enable": "true"}, "deleted", "last")
	return source, target
}

// Wherever a rebuild stops, the target has a complete copy, old or new, and verification passes only with the new one.
func TestMirrorRebuildInterrupted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, target := startStaleCopy(t)
	copies := func() (complete, siblings int) {
		ends, _ := target.adm.ListEndOffsets(target.ctx)
		for name, partitions := range ends {
			sibling := strings.HasPrefix(name, "__streambus_mirror_old.")
			if sibling {
				siblings++
			}
			if (sibling || name == "t") && partitions[0].Offset == 2 {
				complete++
			}
		}
		return complete, siblings
	}
	interrupt(t, testenv.Size[int64](4, 1), func(ctx context.Context) error {
		return target.Mirror(ctx, source.Client, admin.MirrorOptions{Until: true})
	}, func() bool {
		siblings := 0
		testenv.Eventually(t, "the target has a complete copy", func() bool { // a request may still be in flight
			var complete int
			complete, siblings = copies()
			return complete > 0
		})
		_, err := target.VerifyMirror(target.ctx, source.Client, admin.MirrorOptions{})
		if err == nil {
			target.want("t", "kept last")
		} else if !errors.Is(err, admin.ErrMirrorDiffers) {
			t.Fatal(err)
		}
		return err == nil && siblings == 0
	})
	if _, siblings := copies(); siblings > 0 {
		t.Error("the old copy is left")
	}
}

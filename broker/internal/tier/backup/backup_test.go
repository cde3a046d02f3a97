package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// TestModel in package restore covers the protocol. These tests cover clocks and stalls, which it lacks.

func TestExpire(t *testing.T) {
	now := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		hoursOld []int
		horizon  int // -1: none
	}{
		"nothing is old":            {[]int{23, 1}, -1},
		"the last old backup stays": {[]int{30, 25, 23, 1}, 1},
		"so does the only one":      {[]int{300}, 0},
		"a clock was ahead":         {[]int{30, -9000, 25, 1}, 2},
		"a clock was behind":        {[]int{30, 5, 9000, 1}, 0},
	} {
		var state meta.Backup
		var listed []format.BackupID
		for n, hours := range c.hoursOld {
			state = next(state, listed, uint32(n+1))
			listed = append(listed, format.BackupID{Number: state.Number, Nonce: state.Nonce, Time: now.UnixMilli() - int64(hours)*3_600_000})
		}
		doomed, horizon, ok := expire(state, listed, clock.Func(func() time.Time { return now }), 24*time.Hour)
		if ok != (c.horizon >= 0) || ok && horizon != listed[c.horizon] || !slices.Equal(doomed, listed[:max(c.horizon, 0)]) {
			t.Errorf("%s: deletes %v, with the horizon %v, %t", name, doomed, horizon, ok)
		}
	}
}

func TestAnEmptiedBucketIsNotOwned(t *testing.T) {
	if disowned(meta.Backup{Number: 3}, nil) != "" || disowned(meta.Backup{Number: 3, Time: 1}, nil) == "" {
		t.Error("only a cluster that has never completed a backup may find none")
	}
}

// denyAll denies every download.
type denyAll struct{ bucket.Store }

func (denyAll) Get(context.Context, string, int64, int64) (io.ReadCloser, error) {
	return nil, bucket.ErrRejected
}

// A denied cluster.json counts as missing only if a complete listing lacks it. Otherwise it would be overwritten.
func TestDeniedClusterObject(t *testing.T) {
	faulty := buckettest.Wrap(new(buckettest.Memory))
	faulty.Inject(buckettest.Fault{Ops: buckettest.List, Fail: true, Times: 1})
	for _, want := range []error{bucket.ErrRejected, bucket.ErrNotFound} {
		if _, err := readCluster(t.Context(), denyAll{faulty}); !errors.Is(err, want) {
			t.Errorf("in an empty bucket: %v, want %v", err, want)
		}
	}
	if err := faulty.Put(t.Context(), format.ClusterName, bucket.Bytes([]byte("{}"))); err != nil {
		t.Fatal(err)
	}
	if _, err := readCluster(t.Context(), denyAll{faulty}); !errors.Is(err, bucket.ErrRejected) || errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("in another cluster's bucket: %v", err)
	}
}

// breaking interrupts each download after a few bytes.
type breaking struct{ bucket.Store }

func (b breaking) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	r, err := b.Store.Get(ctx, name, offset, length)
	if err != nil {
		return nil, err
	}
	data, _ := io.ReadAll(r)
	if len(data) <= 3 {
		return io.NopCloser(bytes.NewReader(data)), nil
	}
	return io.NopCloser(io.MultiReader(bytes.NewReader(data[:3]), iotest.ErrReader(io.ErrUnexpectedEOF))), nil
}

func TestRetrying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, faulty := t.Context(), buckettest.Wrap(new(buckettest.Memory))
		s, text := Retrying(breaking{faulty}), []byte("more breaks than there are attempts")
		for _, op := range []buckettest.Op{buckettest.Put, buckettest.Get, buckettest.List, buckettest.Delete} {
			faulty.Inject(buckettest.Fault{Ops: op, Hang: true, Times: 1})
			faulty.Inject(buckettest.Fault{Ops: op, Lie: true, Times: 2})
		}
		if err := errors.Join(s.Put(ctx, "a", bucket.Bytes(text)), s.Put(ctx, "b", bucket.Bytes(text))); err != nil {
			t.Fatal(err)
		}
		if got, err := bucket.ReadAll(ctx, s, "a", 100); err != nil || !bytes.Equal(got, text) {
			t.Errorf("read %q, %v", got, err)
		}
		part := make([]byte, 10)
		if err := bucket.ReadAt(ctx, s, "a", part, 5); err != nil || !bytes.Equal(part, text[5:15]) {
			t.Errorf("read %q, %v", part, err)
		}
		var names []string
		if err := s.List(ctx, "", func(o bucket.Object) error {
			time.Sleep(time.Hour) // a slow visitor is no stall
			names = append(names, o.Name)
			return nil
		}); err != nil || !slices.Equal(slices.Sorted(slices.Values(names)), []string{"a", "b"}) {
			t.Errorf("listed %v, %v", names, err)
		}
		if err := s.Delete(ctx, "a"); err != nil {
			t.Error(err)
		}
		before := len(faulty.Calls(buckettest.Get, ""))
		if _, err := bucket.ReadAll(ctx, s, "a", 1); !errors.Is(err, bucket.ErrNotFound) || len(faulty.Calls(buckettest.Get, "")) != before+1 {
			t.Errorf("a missing object: %v", err)
		}
		faulty.Inject(buckettest.Fault{Ops: buckettest.Any, Hang: true})
		if _, err := bucket.ReadAll(ctx, s, "b", 100); !errors.Is(err, bucket.ErrStalled) {
			t.Errorf("a hung store: %v", err)
		}
	})
}

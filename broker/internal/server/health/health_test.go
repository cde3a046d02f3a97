package health

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

func TestEveryStageHasItsReason(t *testing.T) {
	h := New("")
	for _, c := range []struct {
		stage metrics.State
		code  string
	}{{metrics.Starting, "starting"}, {metrics.Recovering, "recovering"}, {metrics.Ready, ""}, {metrics.Draining, "draining"}} {
		h.Enter(c.stage)
		r := h.Ready()
		if r.Ready != (c.code == "") || r.State != string(c.stage) || r.Ready != (len(r.Reasons) == 0) {
			t.Errorf("%s: %+v", c.stage, r)
		}
		if c.code != "" && (r.Reasons[0].Code != c.code || r.Reasons[0].Message == "") {
			t.Errorf("%s: %+v", c.stage, r.Reasons)
		}
		if err := h.Alive(); err != nil {
			t.Errorf("%s: %v", c.stage, err)
		}
	}
}

// A broker whose data directory is missing or read-only is neither healthy nor ready.
func TestUnwritableDirectoryIsReported(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	h := New(dir)
	h.Enter(metrics.Ready)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 64 << 10, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	h.SetEngine(e)
	if err := h.Alive(); err == nil || !strings.Contains(err.Error(), dir) {
		t.Errorf("without the directory: %v", err)
	}
	if r := h.Ready(); r.Ready || r.Reasons[0].Code != "disk_unwritable" {
		t.Errorf("%+v", r)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := h.Alive(); err != nil || !h.Ready().Ready {
		t.Errorf("with it: %v, %+v", err, h.Ready())
	}
}

// A broker that has exhausted a resource stays alive and ready, and reports the resource.
func TestAFullDiskIsAReason(t *testing.T) {
	for errno, code := range map[error]string{syscall.ENOSPC: "disk_full", syscall.EMFILE: "files_exhausted"} {
		h := New("")
		e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", CommitFileBytes: 64 << 10, ReserveBytes: -1,
			FS: disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
				if op == "mkdir" && h.State() == metrics.Ready {
					return errno
				}
				return nil
			})})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		h.SetEngine(e)
		h.Enter(metrics.Ready)
		if r := h.Ready(); !r.Ready || len(r.Reasons) > 0 {
			t.Errorf("%+v", r)
		}
		if _, err := e.OpenLog("t-0", engine.LogOptions{}); !errors.Is(err, errno) {
			t.Fatal(err)
		}
		if r := h.Ready(); !r.Ready || len(r.Reasons) != 1 || r.Reasons[0].Code != code ||
			!strings.Contains(r.Reasons[0].Message, errno.Error()) {
			t.Errorf("%v: %+v", errno, r)
		}
		if err := h.Alive(); err != nil {
			t.Errorf("%v: a restart would not fix it: %v", errno, err)
		}
	}
}

// A restarted broker becomes ready once its replicas have caught up, and stays ready.
func TestReadyWhenCaughtUp(t *testing.T) {
	h, missing := New(""), 2
	count := func() int { return missing }
	h.outOfSync.Store(&count)
	h.Enter(metrics.Ready)
	if r := h.Ready(); r.Ready || len(r.Reasons) != 1 || r.Reasons[0].Code != "catching_up" {
		t.Errorf("%+v", r)
	}
	for _, missing = range []int{0, 1} {
		if r := h.Ready(); !r.Ready || len(r.Reasons) > 0 {
			t.Errorf("with %d: %+v", missing, r)
		}
	}
}

// A blocked replica has its own reason. A corrupt one delays readiness only while its replacement may be about to begin.
func TestBlockedReplicasAreNotCatchingUp(t *testing.T) {
	b := topics.Blocked{Corrupt: []string{"a-0", "b-0"}, NoSpace: []string{"c-0"}, LeaderUnreadable: []string{"d-0"}}
	for uptime, want := range map[time.Duration]int{0: 3, replacementGrace: 4} {
		if got := stuckReplicas([]string{"a-0"}, b, uptime); got != want {
			t.Errorf("%v after the start, %d replicas are stuck, want %d", uptime, got, want)
		}
	}
	if got := blockedReplicas(b); len(got) != 3 || got[0].Code != "replica_corrupt" || !strings.Contains(got[0].Message, "a-0, b-0") ||
		got[2].Code != "leader_unreadable" || !strings.Contains(got[2].Message, "d-0") {
		t.Errorf("%+v", got)
	}
}

// Only local replicas that have a leader and are outside the ISR count.
func TestOutOfSyncReplicas(t *testing.T) {
	at := func(leader int32, isr ...int32) meta.Replicas {
		return meta.Replicas{Brokers: []int32{1, 2, 3}, Leader: leader, ISR: isr}
	}
	elsewhere := at(1, 1)
	elsewhere.Brokers = []int32{1, 3}
	orders := &meta.Topic{Replicas: immutable.ListOf(at(1, 1, 2, 3), at(3, 3, 1), at(meta.NoBroker, 1), elsewhere)}
	i := &meta.Image{Topics: immutable.Map[string, *meta.Topic]{}.With("orders", orders)}
	if n := outOfSyncReplicas(i, 2); n != 1 {
		t.Errorf("%d partitions, want 1", n)
	}
}

package setaside

import (
	"log/slog"
	"math/rand/v2"
	"path"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/volume"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// oneCopy returns a disk with one durable, empty directory in set-aside/.
func oneCopy(t *testing.T) (*disk.Mem, logdir.Dir) {
	mem := disk.NewMem()
	dir := logdir.In(mem, path.Join("/d", logdir.SetAsideDir), logdir.SetAsideName("t-0", begin))
	must(t, mem.MkdirAll(dir.Path))
	must(t, logdir.SyncParents(mem, dir.Path))
	return mem, dir
}

func load(t *testing.T, fs disk.FS) (x *Copies, obsolete []Entry) {
	logger := slog.New(slog.DiscardHandler)
	x = NewCopies(volume.New(volume.Options{FS: fs, Dir: "/d", Now: time.Now, Logger: logger}), "/d", logger)
	obsolete, err := x.Load(nil)
	must(t, err)
	return x, obsolete
}

// A copy whose state is corrupt or unknown is the operator's, and one of format 5 is pending if it is stale (SA3).
func TestCopiesWithoutAState(t *testing.T) {
	for name, c := range map[string]struct {
		keep  []byte
		stale bool
		want  CopyState
	}{
		"format 5, stale": {nil, true, PendingCopy},
		"format 5":        {nil, false, KeptCopy},
		"corrupt":         {[]byte("SBKEEP01 and nonsense"), true, KeptCopy},
		"a later release": {logdir.Keep{Log: "t-0", State: uint8(UnconfirmedCopy) + 1}.Encode(), true, KeptCopy},
	} {
		mem, dir := oneCopy(t)
		must(t, disk.ReplaceFile(mem, path.Join(dir.Path, logdir.KeepFile), c.keep))
		must(t, dir.WriteErased(erased.File{Record: erased.Record{Stale: c.stale}, Name: "t-0"}))
		if x, _ := load(t, mem); len(x.All()) != 1 || x.All()[0].State != c.want {
			t.Errorf("%s: %+v", name, x.All())
		}
	}
}

// Resolve ends only an unresolved copy, and Delete any (SA2). The next start resumes either deletion (SA4).
func TestDeletionIsGuardedAndResumed(t *testing.T) {
	for state, resolves := range map[CopyState]bool{
		PendingCopy: true, TieredCopy: true, UnconfirmedCopy: true,
		KeptCopy: false, LastCopy: false,
	} {
		mem, dir := oneCopy(t)
		must(t, dir.Keep(logdir.Keep{Log: "t-0", State: uint8(state)}))
		x, _ := load(t, mem)

		if obsolete := x.Resolve(dir.Path, NoCopy); (len(obsolete) == 1) != resolves {
			t.Errorf("state %d: Resolve returns %+v", state, obsolete)
		}
		if obsolete, err := x.Delete(dir.Path); (err == nil && obsolete.Dir == dir.Path) == resolves {
			t.Errorf("state %d: Delete returns %+v, %v", state, obsolete, err)
		}

		after, obsolete := load(t, mem.Crash(rand.New(rand.NewPCG(1, 1)), 0))
		if len(x.All()) > 0 || len(after.All()) > 0 || len(obsolete) != 1 {
			t.Errorf("state %d: %+v remain, and after a power cut %+v, with %+v to delete", state, x.All(), after.All(), obsolete)
		}
	}
}

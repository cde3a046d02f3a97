package quorum

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// three is a set of running members. Member 1 leads and is the only voter.
func three(t *testing.T) (map[Member]*Quorum, map[Member]*disk) {
	var mu sync.Mutex
	all := map[Member]*Quorum{}
	disks := map[Member]*disk{1: {stored: Bootstrap(1)}, 2: {}, 3: {}}
	send := func(to Member, b []byte) {
		mu.Lock()
		q := all[to]
		mu.Unlock()
		if q != nil {
			q.Step(b)
		}
	}
	for m, d := range disks {
		q, err := Open(Options{Self: m, Machine: d, Stored: d.stored, Send: send}, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		all[m] = q
		mu.Unlock()
	}
	return all, disks
}

// vote makes all three voters.
func vote(all map[Member]*Quorum) {
	all[1].Change([]Member{1}, []Member{2, 3})
	time.Sleep(3 * time.Second)
	all[1].Change([]Member{1, 2, 3}, nil)
	time.Sleep(3 * time.Second)
}

// TestDiskHangs: a leader whose disk hangs stops claiming leadership, at once on a transfer and otherwise after the
// election timeout.
func TestDiskHangs(t *testing.T) {
	for name, transfer := range map[string]bool{"it transfers leadership": true, "it has something to write": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all, disks := three(t)
				vote(all)
				hangs := make(chan struct{})
				disks[1].hangs.Store(&hangs)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second+time.Millisecond)
				defer cancel()
				begin := time.Now()
				if transfer {
					if err := all[1].TransferLeader(ctx, 2); err != nil || time.Since(begin) > 200*time.Millisecond {
						t.Errorf("%v after %v", err, time.Since(begin))
					}
				} else {
					go func() { _, _ = all[1].Propose(t.Context(), all[1].State().Term, []byte("a")) }()
					synctest.Wait()
					if _, err := all[1].Members(ctx); !errors.Is(err, context.DeadlineExceeded) {
						t.Errorf("a call to the stalled member returns %v", err)
					}
				}
				if s := all[1].State(); s.Leads || s.Leader == 1 {
					t.Errorf("it still claims leadership: %+v", s)
				}
				time.Sleep(5 * time.Second)
				if !all[2].State().Leads && !all[3].State().Leads {
					t.Error("no other member leads")
				}
				close(hangs)
				time.Sleep(time.Second)
				if s := all[1].State(); s.Leads || s.Leader == 0 {
					t.Errorf("it does not know the leader: %+v", s)
				}
				for _, q := range all {
					q.Close()
				}
			})
		})
	}
}

// TestDrop: a leader that is stuck in a write triggers an election before the timeout.
func TestDrop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, disks := three(t)
		vote(all)
		hangs := make(chan struct{})
		disks[1].hangs.Store(&hangs)
		written := make(chan error, 1)
		go func() {
			_, err := all[1].Propose(t.Context(), all[1].State().Term, []byte("a"))
			written <- err
		}()
		synctest.Wait()
		all[1].Drop()
		if s := all[1].State(); s.Leads || s.Leader != 0 {
			t.Errorf("it still claims leadership: %+v", s)
		}
		time.Sleep(time.Second / 2) // the election timeout is a second
		if !all[2].State().Leads {
			t.Errorf("the next one does not lead: %+v", all[2].State())
		}
		close(hangs)
		if err := <-written; !errors.Is(err, ErrNotLeader) { // it has never left the disk
			t.Errorf("the proposal completed with %v", err)
		}
		time.Sleep(time.Second)
		if s := all[1].State(); s.Leader != 2 {
			t.Errorf("it does not know the leader: %+v", s)
		}
		for _, q := range all {
			q.Close()
		}
	})
}

// TestThreeWithClocks: the leader stops, another takes over, and its changes commit.
func TestThreeWithClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, disks := three(t)
		if !all[1].State().Leads {
			t.Fatalf("the bootstrap member does not lead: %+v", all[1].State())
		}
		if _, err := all[2].Propose(t.Context(), all[2].State().Term, []byte("no")); !errors.Is(err, ErrNotLeader) {
			t.Error(err)
		}
		vote(all)
		if s := all[3].State(); !slices.Equal(s.Voters, []Member{1, 2, 3}) || s.Leader != 1 {
			t.Fatalf("%+v", s)
		}
		if _, err := all[1].Propose(t.Context(), all[1].State().Term, []byte("a")); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := all[1].TransferLeader(ctx, 3); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if s := all[3].State(); !s.Leads {
			t.Fatalf("%+v", s)
		}
		all[3].Close()
		time.Sleep(10 * time.Second)
		at := Member(1)
		if all[2].State().Leads {
			at = 2
		}
		if _, err := all[at].Propose(t.Context(), all[at].State().Term, []byte("b")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		all[1].Close()
		all[2].Close()
		if _, err := all[at].Propose(t.Context(), all[at].State().Term, []byte("c")); !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		for _, m := range []Member{1, 2} {
			if !slices.Equal(disks[m].applied, []string{"a", "b"}) {
				t.Errorf("member %d applied %q", m, disks[m].applied)
			}
		}
	})
}

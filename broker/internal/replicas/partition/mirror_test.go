package partition

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// TestAppendMirroredLosesLeadership ends the leadership while a mirrored append waits for the disk.
func TestAppendMirroredLosesLeadership(t *testing.T) {
	follows := Role{Leader: 1, Epoch: 4, Replicas: []int32{0, 1}, ISR: []int32{0, 1}, MinISR: 1}
	for name, ends := range map[string]func(p *Partition){
		"deposed":                      func(p *Partition) { Leader{p}.Depose() },
		"becomes a follower":           func(p *Partition) { p.SetRole(follows) },
		"leads again in a later epoch": func(p *Partition) { p.SetRole(follows); p.SetRole(Standalone(5)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var held atomic.Bool
				release := make(chan struct{})
				_, p := open(t, disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
					if op == "sync" && held.Load() {
						<-release
					}
					return nil
				}))
				synctest.Wait() // the engine preallocates files, with their own syncs
				b := records(2)
				b.Stamp(7, 1) // the source has deleted its first records
				held.Store(true)
				w, done := newWaiter(), make(chan error, 1)
				go func() { done <- (Leader{p}).AppendMirrored(b, func() bool { return true }, w) }()
				synctest.Wait()
				ends(p)
				if len(done) > 0 {
					t.Fatalf("the append did not wait for the disk: %v", <-done)
				}
				close(release)
				err := <-done
				if end := p.log.EndOffset(); p.Epoch() != 3 && end != 7 {
					t.Errorf("in epoch %d the log accepted records of epoch 3 and ends at %d", p.Epoch(), end)
				}
				if err == nil {
					p.SetRole(Role{Leader: 1, Epoch: 6, Replicas: []int32{0, 1}, ISR: []int32{0, 1}, MinISR: 1})
					Follower{p}.UpdateHighWatermark(6, 100, 0) // covers the next leader's records at the same offsets
					err = w.wait(t)
				}
				if !errors.Is(err, ErrNotLeader) {
					t.Errorf("got %v, want ErrNotLeader", err)
				}
			})
		})
	}
}

// TestAppendMirroredKeepsRecords checks that the second of two mirrors that saw an empty log cannot restart it.
func TestAppendMirroredKeepsRecords(t *testing.T) {
	_, p := open(t, disk.NewMem())
	if err := p.Write(t.Context(), records(2)); err != nil {
		t.Fatal(err)
	}
	if err := p.log.RestartAsLeader(3, 1); !errors.Is(err, engine.ErrOffsetOutOfRange) ||
		p.log.StartOffset() != 0 || p.log.EndOffset() != 2 {
		t.Errorf("%v; the log has [%d, %d)", err, p.log.StartOffset(), p.log.EndOffset())
	}
}

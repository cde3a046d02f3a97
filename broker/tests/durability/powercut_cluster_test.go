package durability

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// One or all of three brokers lose power at some disk operation under load. Afterwards every acknowledged record is
// there once, and the cluster accepts writes.
func TestPowerCutsOfACluster(t *testing.T) {
	t.Parallel()
	seed, n := testenv.Seed(*harness.CutSeed), max(*cuts/5, 1)
	if *cuts < 0 {
		n = 100
	}
	for i := range uint64(n) {
		for _, all := range []bool{false, true} {
			t.Run(fmt.Sprintf("all=%t/%d", all, i), func(t *testing.T) {
				cutCluster(t, seed+i, all)
			})
			if t.Failed() {
				t.Fatalf("repeat: go test ./broker/tests/durability -count=1 -run '^TestPowerCutsOfACluster$/^all=%t$/^0$' -broker.cutseed=%d", all, seed+i)
			}
		}
	}
}

func cutCluster(t *testing.T, seed uint64, all bool) {
	rng := rand.New(rand.NewPCG(seed, 3))
	off := make(chan struct{}) // closed when the power is gone
	disks, fs := make([]*harness.CutDisk, 3), make([]disk.FS, 3)
	for i := range disks {
		disks[i] = &harness.CutDisk{Inner: disk.NewMem(), Rng: rand.New(rand.NewPCG(seed, uint64(i)))}
		fs[i] = victim.Around(disks[i].Inner, disks[i].Around)
	}
	c := harness.StartClusterOn(t, fs)
	ctx := harness.Within(t, 2*harness.Timeout)
	harness.CreateReplicated(t, kadm.NewClient(c.Client()), 3, cutTopic)
	first := disks[rng.IntN(3)]
	first.Off = func() {
		for _, d := range disks {
			if all {
				d.Cut()
			}
		}
		close(off)
	}
	first.CutAt(1 + rng.IntN(400))

	w := &writer{ctx: ctx, acked: map[string]bool{}}
	if all {
		cut, cancel := context.WithCancel(ctx)
		defer cancel()
		w.ctx = cut
		go func() {
			select {
			case <-off:
			case <-cut.Done():
			}
			time.AfterFunc(100*time.Millisecond, cancel) // let some requests see the disk error
		}()
	}
	var down sync.WaitGroup
	down.Go(func() { // the program exits on a disk failure, which is how its peers notice
		select {
		case <-off:
		case <-ctx.Done():
		}
		for i, d := range disks {
			if d.Dead() {
				c.Brokers[i].Stop()
			}
		}
	})
	w.write(c, func() bool { return over(off) })
	down.Wait()
	w.ctx = ctx
	if !all {
		w.write(c, func() bool { return true }) // the other two continue
	}
	var wg sync.WaitGroup
	for i, d := range disks {
		if d.Dead() {
			wg.Go(func() {
				c.Disks[i] = d.Survivor()
				c.Start(i)
			})
		}
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	w.write(c, func() bool { return true })

	seen := map[string]int{}
	reader := c.Client(kgo.ConsumeTopics(cutTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for exhausted := len(w.acked); exhausted > 0; {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			break
		}
		fetches.EachRecord(func(r *kgo.Record) {
			seen[string(r.Value)]++
			if w.acked[string(r.Value)] && seen[string(r.Value)] == 1 {
				exhausted--
			}
		})
	}
	lost := 0
	for value := range w.acked {
		if seen[value] == 0 {
			lost++
		}
	}
	for value, n := range seen {
		if n > 1 {
			t.Errorf("%s is there %d times", value, n)
		}
	}
	if lost > 0 {
		t.Errorf("%d of %d acknowledged records are lost", lost, len(w.acked))
	}
	t.Logf("%d acknowledged, %d seen, cut at operation %d", len(w.acked), len(seen), first.At)
}

func over(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// writer produces numbers and records which were acknowledged.
type writer struct {
	ctx   context.Context
	next  int
	mu    sync.Mutex
	acked map[string]bool // guarded by mu
}

// write produces batches of ten until enough returns true, then one more, and waits for all of them.
func (w *writer) write(c *harness.Cluster, enough func() bool) {
	cl := c.Client(kgo.DefaultProduceTopic(cutTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer cl.Close()
	defer context.AfterFunc(w.ctx, cl.Close)() // otherwise an idempotent client never abandons a record in flight
	for last := false; !last && w.ctx.Err() == nil; {
		last = enough()
		var wg sync.WaitGroup
		for range 10 {
			value := fmt.Sprint(w.next)
			w.next++
			wg.Add(1)
			cl.Produce(w.ctx, kgo.StringRecord(value), func(_ *kgo.Record, err error) {
				defer wg.Done()
				if err == nil {
					w.mu.Lock()
					w.acked[value] = true
					w.mu.Unlock()
				}
			})
		}
		wg.Wait()
	}
}

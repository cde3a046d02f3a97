package runner

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestTargetPartition(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		b := fake(t)
		pinned := func(partition int) *plan.Plan {
			return load(func(sc *plan.Scenario) {
				p := &sc.Produce[0]
				p.Topic.Keep, p.Key, p.Pinned, p.Partition = true, plan.Key{Kind: "uniform", N: 100}, true, partition
			})
		}
		expect(t, run(t, b, pinned(1)), plan.ExitPass)
		ends, err := kclient.EndOffsets(t.Context(), kadm.NewClient(b.client(t)), "orders", 3)
		if err != nil || ends[0] != 0 || ends[1] < 1500 || ends[2] != 0 {
			t.Errorf("end offsets %v (%v), want all records in partition 1", ends, err)
		}
		res := run(t, b, pinned(3))
		expect(t, res, plan.ExitConfig)
		if reasons := strings.Join(res.Verdict.Reasons, "\n"); !strings.Contains(reasons,
			"partition = 3, but topic orders has 3 partitions") {
			t.Errorf("reasons: %s", reasons)
		}
	})
}

func TestClientSettingsReachTheBroker(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		b := fake(t)
		var mu sync.Mutex
		var fetches [][4]int32
		b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			b.KeepControl()
			if f := r.(*kmsg.FetchRequest); len(f.Topics) > 0 && len(f.Topics[0].Partitions) > 0 {
				mu.Lock()
				defer mu.Unlock()
				fetches = append(fetches, [4]int32{f.MinBytes, f.MaxBytes, f.Topics[0].Partitions[0].PartitionMaxBytes, f.MaxWaitMillis})
			}
			return nil, nil, false
		})
		admin, members := b.client(t), make(chan []string, 1)
		go func() {
			var ids []string
			for i := 0; i < 600 && len(ids) == 0; i++ {
				time.Sleep(100 * time.Millisecond)
				ids = kclient.GroupMembers(t.Context(), admin, "g")
			}
			members <- ids
		}()
		expect(t, run(t, b, load(func(sc *plan.Scenario) {
			sc.Consume = []plan.Consume{{
				Topic: sc.Produce[0].Topic, Group: "g", Members: 1, Isolation: "read_uncommitted", Start: "earliest",
				ClientID: "billing-app",
				Fetch:    plan.Fetch{MinBytes: 100, MaxBytes: 200 << 20, PartitionBytes: 4096, MaxWait: 50 * time.Millisecond},
			}}
		})), plan.ExitPass)
		if got := <-members; !slices.Equal(got, []string{"billing-app"}) {
			t.Errorf("the group's client IDs are %q", got)
		}
		mu.Lock()
		defer mu.Unlock()
		if want := [4]int32{100, 200 << 20, 4096, 50}; len(fetches) == 0 || fetches[0] != want {
			t.Errorf("fetches %v, want %v", fetches[:min(len(fetches), 1)], want)
		}
	})
}

package topics

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/disk"
)

// follower is broker 1 of a cluster, and follows all partitions of the topic "t".
type follower struct {
	*fixture
	tb testing.TB
	id meta.UUID
}

func newFollower(tb testing.TB, partitions int) follower {
	f := follower{tb: tb, id: meta.NewUUID()}
	f.fixture = startClustered(tb, disk.NewMem(), Cluster{
		StartFetching: func(*partition.Partition, FetchTarget) {},
		StopFetching:  func(*partition.Partition, func()) bool { return true },
	}, func(*meta.Image) []meta.Change {
		placed := make([]meta.Placement, partitions)
		for n := range placed {
			placed[n] = meta.Placement{Partition: int32(n), Replicas: meta.Replicas{Brokers: []int32{2, 1}, ISR: []int32{2, 1}, Leader: 2}}
		}
		return meta.NewTopic(f.id, "t", nil, placed...)
	})
	return f
}

// commit returns when the changes are applied.
func (f follower) commit(changes ...meta.Change) {
	err := f.Store().Decide(f.tb.Context(), func(*meta.Image) ([]meta.Change, error) { return changes, nil })
	if err == nil {
		err = f.Await(f.tb.Context(), f.Store().Image().Index())
	}
	if err != nil {
		f.tb.Fatal(err)
	}
}

// move moves the replica of a partition to broker 3, or back.
func (f follower) move(n int32) {
	at := f.ByID(f.id).Replicas.At(int(n))
	at.Brokers = []int32{2, 4 - at.Brokers[1]}
	at.ISR, at.Epoch, at.PartitionEpoch = at.Brokers, at.Epoch+1, at.PartitionEpoch+1
	f.commit(meta.Place(f.id, meta.Placement{Partition: n, Replicas: at})...)
}

// roles returns the Role of each local replica. SetRole replaces it, even by an equal one.
func (f follower) roles() (all []*partition.Role) {
	for _, s := range f.ByID(f.id).slots {
		var role *partition.Role
		if s.p != nil {
			role = s.p.Role()
		}
		all = append(all, role)
	}
	return all
}

// A change reaches the replicas that it concerns, and no others.
func TestChangeVisitsOnlyItsPartitions(t *testing.T) {
	f := newFollower(t, 5)
	visited := func(change func()) (partitions []int) {
		before := f.roles()
		change()
		for n, role := range f.roles() {
			if role != before[n] {
				partitions = append(partitions, n)
			}
		}
		return partitions
	}
	set := func(key, value string) func() {
		return func() { f.commit(meta.SetTopicSettings(f.id, map[string]string{key: value})) }
	}
	for _, c := range []struct {
		name   string
		change func()
		want   []int
	}{
		{"a replica leaves", func() { f.move(3) }, []int{3}},
		{"it returns", func() { f.move(3) }, []int{3}},
		{"a setting of the logs", set("retention.ms", "1000000"), nil},
		{"a setting of the roles", set("min.insync.replicas", fmt.Sprint(3-f.roles()[0].MinISR)), []int{0, 1, 2, 3, 4}},
	} {
		if got := visited(c.change); !slices.Equal(got, c.want) {
			t.Errorf("%s: partitions %v got a new role, want %v", c.name, got, c.want)
		}
	}
}

func TestAllFollowsChanges(t *testing.T) {
	c, r := newCatalog(false), rand.New(rand.NewPCG(1, 1))
	c.publish(view{})
	for range 300 {
		for range r.IntN(5) {
			topic := &Topic{Topic: &meta.Topic{ID: meta.NewUUID(), Name: fmt.Sprint(r.IntN(20))}}
			if old := c.Topic(topic.Name); old != nil && r.IntN(2) == 0 {
				c.remove(old)
			} else {
				c.replace(topic)
			}
		}
		want := slices.SortedFunc(c.view.Load().byName.Values(), func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
		if got := c.All(); !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}
	}
	if n := testing.AllocsPerRun(10, func() { c.All() }); n > 0 {
		t.Errorf("%v allocations for the same topics", n)
	}
}

// BenchmarkScale_Move moves another broker's replica of a large topic, from the metadata change to its publication. It creates
// no log, because disk.Mem visits all files for that.
func BenchmarkScale_Move(b *testing.B) {
	for _, n := range []int{300, 3000} {
		b.Run(fmt.Sprint("partitions=", n), func(b *testing.B) {
			f := newFollower(b, n)
			b.ReportAllocs()
			for b.Loop() {
				at := f.ByID(f.id).Replicas.At(7)
				at.Brokers = []int32{2, 1, 3 + at.PartitionEpoch%2}
				at.Epoch, at.PartitionEpoch = at.Epoch+1, at.PartitionEpoch+1
				f.commit(meta.Place(f.id, meta.Placement{Partition: 7, Replicas: at})...)
			}
		})
	}
}

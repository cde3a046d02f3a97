package api

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// smallChanges each prepare a broker with n of something, and return one small change.
var smallChanges = []struct {
	name    string
	prepare func(tb testing.TB, f *fixture, n int) (change func(i int) error)
}{
	{"topic-setting", func(tb testing.TB, f *fixture, n int) func(int) error {
		setQuotas(tb, f, n)
		t, err := f.Topics.Create(tb.Context(), topics.Spec{Name: "orders", Partitions: 1})
		return func(i int) error {
			if err != nil {
				return err
			}
			return f.Topics.Configs.Alter(tb.Context(), topics.Resource{Kind: topics.TopicResource, Name: t.Name},
				map[string]*string{"retention.ms": new(fmt.Sprint(1_000_000 + i))}, false)
		}
	}},
	{"quota", func(tb testing.TB, f *fixture, n int) func(int) error {
		set := setQuotas(tb, f, n)
		return func(i int) error { return set(0, 1e6+float64(i)) }
	}},
	{"group-setting", func(tb testing.TB, f *fixture, n int) func(int) error {
		set := func(group, i int) error {
			return f.Store.SetGroup(tb.Context(), fmt.Sprint(group), map[string]string{"consumer.session.timeout.ms": fmt.Sprint(50_000 + i)})
		}
		repeat(tb, n, func(group int) error { return set(group, 0) })
		return func(i int) error { return set(0, i) }
	}},
	{"acl", func(tb testing.TB, f *fixture, n int) func(int) error {
		f.enableACLs(tb, acl.Options{})
		rules := manyACLs(n)
		repeat(tb, 1, func(int) error { return f.Store.CreateACLs(tb.Context(), rules) })
		return func(i int) error {
			rule := rules[0]
			rule.Name = fmt.Sprint("more-", i)
			err := f.Store.CreateACLs(tb.Context(), []acl.Rule{rule})
			f.raw(tb, f.as("0"), 12, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &rule.Name}}})
			return err
		}
	}},
}

func repeat(tb testing.TB, n int, f func(i int) error) {
	for i := range n {
		if err := f(i); err != nil {
			tb.Fatal(err)
		}
	}
}

// setQuotas gives n users a quota, and returns a function that changes one.
func setQuotas(tb testing.TB, f *fixture, n int) (set func(user int, rate float64) error) {
	f.Store.Watch(func(i *meta.Image) { f.Quotas.Set(i.Quotas) })
	set = func(user int, rate float64) error {
		return f.Store.AlterQuotas(tb.Context(), []meta.QuotaChange{{
			Entity: []quota.NamedPart{{Type: quota.TypeUser, Name: new(fmt.Sprint(user))}},
			Ops:    []quota.Change{{Key: quota.ProducerByteRate, Value: rate}},
		}}, false)[0]
	}
	repeat(tb, n, func(user int) error { return set(user, 1e9) })
	return set
}

// A small change allocates at most twice as much in an installation of ten times the size.
func TestSmallChangesStaySmall(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, c := range smallChanges {
		allocated := func(n int) uint64 {
			change, least := c.prepare(t, newFixture(t), n), ^uint64(0)
			repeat(t, 20, func(i int) error { // the least, because snapshots and background work allocate too
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				err := change(i)
				runtime.ReadMemStats(&after)
				least = min(least, after.TotalAlloc-before.TotalAlloc)
				return err
			})
			return least
		}
		if small, large := allocated(100), allocated(1000); large > 2*small {
			t.Errorf("%s: %d bytes beside 100, and %d beside 1,000", c.name, small, large)
		}
	}
}

// BenchmarkScale_Change makes one change beside n quotas, group settings or ACLs.
func BenchmarkScale_Change(b *testing.B) {
	testenv.Heavy(b)
	for _, c := range smallChanges {
		for _, n := range []int{500, 5000} {
			b.Run(fmt.Sprint(c.name, "/n=", n), func(b *testing.B) {
				change := c.prepare(b, newFixture(b), n)
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					if err := change(i); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// BenchmarkScale_Metadata describes all topics.
func BenchmarkScale_Metadata(b *testing.B) {
	testenv.Heavy(b)
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint("topics=", n), func(b *testing.B) {
			f := newFixture(b)
			repeat(b, n, func(i int) error {
				_, err := f.Topics.Create(b.Context(), topics.Spec{Name: fmt.Sprint("checkout.order-events.", i), Partitions: 1})
				return err
			})
			s := f.as("0")
			b.ReportAllocs()
			for b.Loop() {
				if f.raw(b, s, 12, &wire.MetadataRequest{}) == nil {
					b.Fatal("closed")
				}
			}
		})
	}
}

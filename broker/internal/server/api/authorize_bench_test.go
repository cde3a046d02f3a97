package api

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// manyACLs returns n ACLs: one per topic for the first 5,000 topics and user 0, and the rest for other users.
func manyACLs(n int) []acl.Rule {
	all := make([]acl.Rule, n)
	for i := range all {
		all[i] = acl.Rule{Type: acl.Topic, Pattern: acl.Literal, Name: fmt.Sprint("topic-", i%5000),
			Principal: fmt.Sprint("User:", i/5000), Host: "*", Op: acl.Read, Permission: acl.Allow}
		if i%10 == 9 {
			all[i].Pattern = acl.Prefixed
		}
	}
	return all
}

// BenchmarkRules_Metadata requests 1,000 topics by name, without ACLs and with 10,000, half of them the user's.
func BenchmarkRules_Metadata(b *testing.B) {
	for _, rules := range []int{0, 10_000} {
		b.Run(fmt.Sprint("rules=", rules), func(b *testing.B) {
			f := newFixture(b)
			req := &wire.MetadataRequest{IncludeTopicAuthorizedOperations: true}
			for i := range 1000 {
				name := fmt.Sprint("topic-", i)
				if _, err := f.Topics.Create(b.Context(), topics.Spec{Name: name, Partitions: 1}); err != nil {
					b.Fatal(err)
				}
				req.Topics = append(req.Topics, wire.MetadataRequestTopic{Name: &name})
			}
			if rules > 0 {
				f.enableACLs(b, acl.Options{})
				if err := f.Store.CreateACLs(b.Context(), manyACLs(rules)); err != nil {
					b.Fatal(err)
				}
			}
			s := f.as("0")
			b.ReportAllocs()
			begin := cpuTime(b)
			for b.Loop() {
				if f.raw(b, s, 12, req) == nil {
					b.Fatal("closed")
				}
			}
			b.ReportMetric(float64(cpuTime(b)-begin)/float64(b.N), "cpu-ns/op") // wall time is noisy on a busy machine
		})
	}
}

// cpuTime returns the process's CPU time.
func cpuTime(b *testing.B) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// Authorizing a produce request adds no allocations.
func TestAuthorizationDoesNotAllocate(t *testing.T) {
	if testenv.Race {
		t.Skip("pools drop at random under the race detector")
	}
	f := newFixture(t)
	f.create(t, "t")
	cost := func(s *session) float64 {
		frame := frameOf(9, produceRequest("t", wire.UUID{}, "", false))
		f.session = s
		return testing.AllocsPerRun(100, func() {
			if _, ok := f.do(t.Context(), frame); !ok {
				t.Fatal("closed")
			}
		})
	}
	free := cost(f.as("alice"))
	f.enableACLs(t, acl.Options{})
	f.allow(t, "alice", acl.Topic, "t", acl.Write)
	if requested := cost(f.as("alice")); requested > free {
		t.Errorf("%.0f allocations with ACLs, %.0f without", requested, free)
	}
}

package bench

import (
	"fmt"
	"testing"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/benchrun"
)

// BenchmarkTargets runs the loads for which the specification has targets, without baselines. `make benchmark-targets`
// gives each one round of 30 s, and tools/benchreport has the limits.
func BenchmarkTargets(b *testing.B) {
	if !benchrun.InSuite() {
		b.Skip("needs -round: run make benchmark-targets")
	}
	eachSize := func(load string, partitions int, setUp func(testing.TB, *server, int) benchrun.Case) {
		for _, record := range []int{100, 1 << 10, 10 << 10} {
			benchrun.Run(b, load+"/record="+size(record), func(s *benchrun.Scope) benchrun.Case {
				return setUp(s, setup{}.withTopic(s, partitions), record)
			})
		}
	}
	eachSize(fmt.Sprint("rate=", harness.TargetRate), harness.TargetPartitions, func(b testing.TB, s *server, record int) benchrun.Case {
		return endToEnd(b, s, record, harness.TargetRate)
	})
	eachSize("produce", 10, func(b testing.TB, s *server, record int) benchrun.Case { return produceAll(b, s, record, "none") })
	eachSize("consume", 10, func(b testing.TB, s *server, record int) benchrun.Case { return consumeAll(b, s, record, "none") })

	benchrun.Run(b, "replicas=3/record=100B", func(s *benchrun.Scope) benchrun.Case {
		commands, err := harness.StreamBusCluster(program(s), 3, "min.insync.replicas=3")
		check(s, err)
		var cluster []*server
		for _, command := range commands {
			cluster = append(cluster, startDedicated(s, command))
		}
		for _, member := range cluster {
			check(s, member.AwaitReady(s.Context()))
		}
		check(s, harness.CreateTopic(cluster[0].Addr, harness.Topic{Name: topic, Partitions: 12, ReplicationFactor: 3}))
		return produceAll(s, cluster[0], 100, "none")
	})
}

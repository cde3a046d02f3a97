package bench

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/launch"
)

// slowDisk is the failpoint request that delays each write and each sync by 1 ms. A commit is one of each.
const slowDisk = "1 delay=1ms full=false skew=0s\n"

// BenchmarkReplication_Ack sends one record at a time with acks=all, on disks that take 2 ms for a commit. It alternates
// between a partition with three replicas and a standalone broker. x-single-p50 is the ratio of the median latencies:
// about 2 if the leader and its followers flush in series, and about 1 if they flush concurrently.
func BenchmarkReplication_Ack(b *testing.B) {
	b.Run("flush=2ms/replicas=3", func(b *testing.B) {
		single := startSlow(b, func(string) []string { return nil })
		check(b, single.AwaitReady(b.Context()))
		createTopic(b, single.Addr, topic, 1)
		measure(b, oneAtATime(b, startSlowCluster(b)), "single", oneAtATime(b, single), nil)
	})
}

// oneAtATime sends a record of 1 KiB and waits for its acknowledgement, for a round.
func oneAtATime(b *testing.B, s *server) side {
	return side{s, concurrently(b, s.Addr, []*pump{newPump(topic, 0, 1, 1, 1<<10, 1)})}
}

// startSlow starts a broker with a slow disk, which ends with the benchmark. settings receives its client address.
func startSlow(b *testing.B, settings func(addr string) []string) *server {
	b.Helper()
	s, _ := startWithFault(b, program(b), slowDisk, settings)
	return s
}

// startWithFault starts a broker that ends with the benchmark, and returns the connection that takes further failpoint
// requests.
func startWithFault(b *testing.B, program, fault string, settings func(addr string) []string) (*server, *os.File) {
	b.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(b, err)
	parent, child := os.NewFile(uintptr(fds[0]), "failpoints"), os.NewFile(uintptr(fds[1]), "failpoints")
	b.Cleanup(func() { _, _ = parent.Close(), child.Close() })
	_, err = parent.WriteString(fault)
	check(b, err)
	return startDedicated(b, func(dir, addr string) (*exec.Cmd, error) {
		cmd, err := harness.StreamBus(program, append(settings(addr), "commit.log.file.bytes=16777216")...)(dir, addr)
		if err == nil {
			cmd.Env, cmd.ExtraFiles = append(os.Environ(), "STREAMBUS_FAILPOINTS=3"), []*os.File{child}
		}
		return cmd, err
	}), parent
}

// startSlowCluster starts three brokers with slow disks, and returns the leader of a partition that all three replicate.
func startSlowCluster(b *testing.B) *server {
	b.Helper()
	peers := []string{freeAddr(b), freeAddr(b), freeAddr(b)}
	var servers []*server
	for i, peer := range peers {
		servers = append(servers, startSlow(b, func(addr string) []string {
			return append(launch.Member{ID: i + 1, Client: addr, Peer: peer}.Settings(peers...), "min.insync.replicas=3")
		}))
	}
	for _, s := range servers {
		check(b, s.AwaitReady(b.Context()))
	}
	check(b, harness.CreateTopic(servers[0].Addr, harness.Topic{Name: topic, Partitions: 1, Replicas: []int32{1, 2, 3}}))
	return servers[0]
}

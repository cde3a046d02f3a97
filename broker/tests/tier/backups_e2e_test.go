//go:build e2e

package tier

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/bucket/s3"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const disasterScript = `
orders = topic("orders", partitions = 3, replication = 3, min_insync = 2)

scenario(
    "disaster",
    produce(orders, producers = 2, value = gen.bytes("500B"), acks = "all", idempotent = True),
    consume(orders, group = "billing", members = 2),
    stages = [hold("%s", "400/s")],
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption()],
)
`

// TestBackupDisaster runs three brokers with almost no local retention against a real S3 server, under loadscript's
// verification. It kills leaders and hangs the store, then loses all disks, restores, and compares every record. The
// nightly run does so with each kind of server.
func TestBackupDisaster(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	kinds := []buckettest.Kind{buckettest.SeaweedFS, buckettest.MinIO, buckettest.Rclone}
	for _, kind := range testenv.Size(kinds[:1], kinds) {
		t.Run(string(kind), func(t *testing.T) { testDisaster(t, kind) })
	}
}

func testDisaster(t *testing.T, kind buckettest.Kind) {
	server := buckettest.Start(t, kind)
	t.Run("the store meets the contract", func(t *testing.T) {
		buckettest.Contract(t, server.Open(t, "some/prefix"), testenv.Size(10, 1001))
		at, _ := bucket.Parse(server.URL(""))
		env := map[string]string{"AWS_ACCESS_KEY_ID": buckettest.AccessKey, "AWS_SECRET_ACCESS_KEY": "hunter2"}
		s, err := s3.Open(at, s3.Options{Getenv: func(key string) string { return env[key] }})
		harness.Must(t, err)
		defer s3.Close(s)
		if _, err = bucket.Check(t.Context(), s, "brokers/1", []byte("x")); err == nil ||
			!strings.Contains(err.Error(), "check the credentials") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("with a wrong key: %v", err)
		}
	})

	url := server.URL("prod")
	if kind == buckettest.MinIO {
		url += "&sse=kms&kms-key=test-key"
	}
	set := slices.Concat(harness.EagerTiering, []string{"remote.storage.url=" + url, "remote.upload.interval.ms=200",
		"remote.backup.interval.ms=200", "log.segment.bytes=65536", "offsets.topic.num.partitions=2"})
	c := harness.SpawnClusterWith(t, server.Env(), set...)
	ctx, adm := t.Context(), kadm.NewClient(c.Client())
	harness.CreateTopic(t, adm, "orders", 3)
	ends := func() (sum int64) {
		var listed kadm.ListedOffsets
		testenv.Eventually(t, "all partitions have leaders", func() bool {
			listed, _ = adm.ListEndOffsets(ctx, "orders")
			return len(listed["orders"]) == 3 && listed.Error() == nil
		})
		listed.Each(func(o kadm.ListedOffset) { sum += o.Offset })
		return sum
	}

	dir := testenv.MemDir(t)
	script := filepath.Join(dir, "disaster.star")
	harness.Must(t, os.WriteFile(script, fmt.Appendf(nil, disasterScript, testenv.Size("8s", "2m")), 0o600))
	var report, progress bytes.Buffer
	load := exec.CommandContext(ctx, testenv.Program(t, "loadscript"), "run", script, "--quiet", "--format", "json", "--prepare-limit", "5m",
		"--out", filepath.Join(dir, "results"), "--brokers", strings.Join(c.Seeds(), ","))
	load.Stdout, load.Stderr = &report, &progress
	harness.Must(t, load.Start())
	finished := make(chan struct{})
	go func() { load.Wait(); close(finished) }()
	advance := func(what string) {
		from := ends()
		testenv.Eventually(t, "the load continues "+what, func() bool {
			select {
			case <-finished: // on a slow machine, the remaining faults hit an idle cluster
				return true
			default:
				return ends() > from+300
			}
		})
	}
	killLeader := func() {
		i := int(c.AwaitFullISR(adm, "orders") - 1)
		c.Procs[i].Kill()
		advance("without a leader")
		c.Start(i)
		c.Procs[i].WaitReady()
	}
	advance("at first")
	killLeader()
	harness.Must(t, server.Process.Signal(syscall.SIGSTOP))
	advance("with the store hung")
	harness.Must(t, server.Process.Signal(syscall.SIGCONT))
	killLeader()
	<-finished
	checkInvariants(t, report.Bytes(), progress.String())

	streambus := func(args ...string) string {
		cmd := exec.CommandContext(harness.Context(t), testenv.Program(t, "streambus"), args...)
		cmd.Env = append(os.Environ(), server.Env()...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("streambus %s: %v\n%s", args, err, out)
		}
		return string(out)
	}
	c.AwaitFullISR(adm, "orders")
	var at kadm.Offsets
	at.AddOffset("orders", 1, 17, -1)
	testenv.Eventually(t, "an offset is committed", func() bool { return adm.CommitAllOffsets(ctx, "audit", at) == nil })
	streambus("bucket", "--wait", "--timeout", "1m", "--brokers", c.Seeds()[0])
	total := ends()
	before := checksums(t, c.Client(kgo.ConsumeTopics("orders")), total)
	harness.Must(t, server.Process.Signal(syscall.SIGSTOP)) // so the backup does not cover this record
	harness.Must(t, c.Client().ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("lost")}).FirstErr())
	for i, p := range c.Procs {
		p.Kill()
		harness.Must(t, os.RemoveAll(c.Dirs[i]))
		if strings.Contains(p.Log.String(), buckettest.SecretKey) {
			t.Errorf("broker %d has logged the secret key", i+1)
		}
	}
	harness.Must(t, server.Process.Signal(syscall.SIGCONT))

	streambus("bucket", "verify", url, "--deep")
	if out := streambus("restore", url, "--data-dir", c.Dirs[0], "--force"); !strings.Contains(out, "had 3 brokers") {
		t.Errorf("the next steps:\n%s", out)
	}
	for i := range c.Procs { // the old configuration works
		c.Start(i)
	}
	for _, p := range c.Procs {
		p.WaitReady()
	}
	adm = kadm.NewClient(c.Client())
	c.Procs[c.AwaitFullISR(adm, "orders")-1].Kill()
	if after := checksums(t, c.Client(kgo.ConsumeTopics("orders")), total); !slices.Equal(before, after) {
		t.Errorf("the %d restored records differ", total)
	}
	testenv.Eventually(t, "the committed offset is restored", func() bool { // its coordinator may be failing over
		got, _ := adm.FetchOffsets(ctx, "audit")
		return got["orders"][1].At == 17
	})
	t.Logf("compared %d records", total)
}

// checksums consumes n records, and returns a checksum of each partition's offsets, timestamps and values.
func checksums(t *testing.T, cl *kgo.Client, n int64) []uint32 {
	t.Helper()
	sums, ctx := make([]uint32, 3), harness.Context(t)
	for n > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d records are missing: %v", n, fetches.Err())
		}
		for r := range fetches.RecordsAll() {
			sums[r.Partition] = crc32.Update(sums[r.Partition], crc32.IEEETable, fmt.Append(nil, r.Offset, r.Timestamp.UnixMilli(), r.Value))
			n--
		}
	}
	return sums
}

// checkInvariants requires that loadscript has checked the invariants of one scenario, and that they hold.
func checkInvariants(t *testing.T, report []byte, progress string) {
	t.Helper()
	var r struct {
		Scenarios []struct {
			Invariants []struct{ Judged, Pass bool }
		}
	}
	if err := json.Unmarshal(report, &r); err != nil || len(r.Scenarios) != 1 || len(r.Scenarios[0].Invariants) < 4 ||
		slices.ContainsFunc(r.Scenarios[0].Invariants, func(i struct{ Judged, Pass bool }) bool { return !i.Judged || !i.Pass }) {
		t.Fatalf("loadscript: %+v, %v\n%s\n%.3000s", r, err, progress, report)
	}
}

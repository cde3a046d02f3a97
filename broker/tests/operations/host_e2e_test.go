//go:build e2e

package operations

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// Each offline command that root runs leaves only files of the broker's user.
func TestOfflineCommandsKeepTheOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("giving files away needs root")
	}
	const uid, gid = 61234, 61235
	work := testenv.MemDir(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) {
		t.Helper()
		if out, err := exec.Command(testenv.Program(t, "streambus"), args...).CombinedOutput(); err != nil {
			t.Fatalf("%q: %v: %s", args, err, out)
		}
	}
	each := func(dir string, f func(name string, st *syscall.Stat_t) error) {
		t.Helper()
		must(filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			return f(name, info.Sys().(*syscall.Stat_t))
		}))
	}
	give := func(name string, _ *syscall.Stat_t) error { return os.Chown(name, uid, gid) }
	check := func(what, dir string) {
		t.Helper()
		each(dir, func(name string, st *syscall.Stat_t) error {
			if st.Uid != uid || st.Gid != gid {
				t.Errorf("after %s, %s belongs to %d:%d", what, name, st.Uid, st.Gid)
			}
			return nil
		})
	}

	standalone, member, store := filepath.Join(work, "standalone"), filepath.Join(work, "member"), filepath.Join(work, "store")
	p := harness.SpawnBroker(t, standalone, "PLAINTEXT://127.0.0.1:0", "remote.storage.url="+store, "remote.upload.interval.ms=20",
		"remote.backup.interval.ms=50")
	p.WaitReady()
	run("topic", "create", "orders", "--brokers", p.Endpoint)
	run("bucket", "--wait", "--brokers", p.Endpoint)
	must(p.Shutdown())
	p = harness.SpawnCommand(t, harness.BrokerCommand(t, member, child.NewCluster(freeport.Find(t, 2))[0].Settings()...))
	p.WaitReady()
	must(p.Shutdown())

	for i, x := range []struct{ seed, lost, flag string }{
		{standalone, "checkpoint", "--format=text"},
		{standalone, "orders-0", "--give-up=orders-0"},
		{standalone, "__cluster_metadata-0", "--new-metadata"},
		{member, ".lock", "--new-quorum"},
	} {
		dir := filepath.Join(work, fmt.Sprint(i))
		must(errors.Join(os.CopyFS(dir, os.DirFS(x.seed)), os.RemoveAll(filepath.Join(dir, x.lost))))
		each(dir, give)
		must(os.Chown(dir, 0, gid)) // as a volume of Kubernetes
		run("log", "repair", dir, x.flag)
		must(give(dir, nil))
		check("log repair "+x.flag, dir)
	}
	home := filepath.Join(work, "home")
	must(errors.Join(os.Mkdir(home, 0o700), give(home, nil)))
	run("restore", store, "--data-dir", filepath.Join(home, "new", "data"), "--read-only")
	check("restore", home)
}

// A broker that reads a small vm.max_map_count keeps to its budget, says so, and serves all segments.
func TestMappingsHaveABudget(t *testing.T) {
	t.Parallel()
	if out, err := exec.Command("unshare", "-m", "true").CombinedOutput(); err != nil {
		t.Skipf("no mount namespace: %v: %s", err, out)
	}
	work := testenv.MemDir(t)
	limitFile, data := filepath.Join(work, "limit"), filepath.Join(work, "data")
	setLimit := func(n int) {
		if err := os.WriteFile(limitFile, fmt.Appendln(nil, n), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setLimit(16)
	metrics := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: freeport.Find(t, 1)[0]}
	plain := harness.BrokerCommand(t, data, "listeners=PLAINTEXT://127.0.0.1:0", "http.listeners=http://"+metrics.String(), "web.listeners=",
		"log.segment.bytes=65536", "log.retention.check.interval.ms=20")
	p := harness.SpawnCommand(t, exec.Command("unshare", append([]string{"-m", "sh", "-c",
		`mount --bind "$0" /proc/sys/vm/max_map_count && exec "$@"`, limitFile}, plain.Args...)...))
	p.WaitReady()
	const records, segments = 30, 10
	c := harness.Dial(t, p.Endpoint)
	c.CreateTopic("t", 1)
	for range records {
		var resp wire.ProduceResponse
		c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, strings.Repeat("x", 20_000))), &resp)
	}
	testenv.Eventually(t, "the segments are sealed", func() bool {
		seals, _ := filepath.Glob(filepath.Join(data, "t-0", "*.seal"))
		return len(seals) == segments-1
	})
	_, text := harness.HTTPGet(t, metrics, "/metrics")
	for _, want := range []string{`used{resource="mappings"} 6`, `limit{resource="mappings"} 12`} { // small indexes get half
		if !strings.Contains(text, "streambus_capacity_"+want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", p.Pid())); strings.Count(string(maps), data) != 6 {
		t.Errorf("the broker has mapped %d of its files, want 6: %v", strings.Count(string(maps), data), err)
	}
	for offset := range int64(records) {
		var resp wire.FetchResponse
		c.Call(11, harness.FetchRequest("t", 0, offset), &resp)
		if b := batch.Batch(resp.Topics[0].Partitions[0].Records); len(b) == 0 || int64(b.BaseOffset()) != offset {
			t.Fatalf("a fetch at offset %d returns %d bytes", offset, len(b))
		}
	}
	for _, x := range []struct {
		limit int
		line  string
	}{{8, "budget of memory mappings is used up"}, {1000, "memory mappings are available again"}} {
		setLimit(x.limit)
		if err := p.AwaitLog(harness.Context(t), x.line); err != nil {
			t.Fatal(err)
		}
	}
}

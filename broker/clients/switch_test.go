//go:build clients

package clients

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

var switchSeed = flag.Uint64("switch.seed", 0, "seed of TestSwitches; 0: fixed, or fresh in a nightly run")
var switchWays = flag.String("switch.ways", "", "the handovers of TestSwitches, such as switched,killed")

// site is a cluster of three. Its listener APPS advertises the fronts, which both sites share as they would host names.
type site struct {
	t          *testing.T
	members    child.Cluster
	fronts     []*proxy
	apps, dirs []string
	procs      []*launch.Process
}

func startSite(t *testing.T, fronts []*proxy) *site {
	s := &site{t: t, members: child.NewCluster(freeport.Find(t, 6)), fronts: fronts, procs: make([]*launch.Process, len(fronts))}
	for range fronts {
		s.apps, s.dirs = append(s.apps, freeAddr(t)), append(s.dirs, testenv.MemDir(t))
	}
	s.start()
	return s
}

// start starts the brokers that are down, and waits until all are ready.
func (s *site) start() {
	for i, m := range s.members {
		if s.procs[i] != nil && s.procs[i].Running() {
			continue
		}
		set := slices.DeleteFunc(s.members.Settings(m), func(s string) bool { return strings.HasPrefix(s, "listener") })
		s.procs[i] = launch.Run(s.t, brokerCommand(s.t, s.dirs[i], append(set,
			"listeners="+m.Listeners()+",APPS://"+s.apps[i], "advertised.listeners="+m.Listeners()+",APPS://"+s.fronts[i].addr(),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT,APPS:PLAINTEXT", "commit.log.file.bytes=2097152",
			"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "auto.create.topics.enable=false",
			"transaction.abort.timed.out.transaction.cleanup.interval.ms=200")...))
	}
	for _, p := range s.procs {
		s.must(p.AwaitReady(s.t.Context()))
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) address() string { return strings.Join(s.members.Clients(), ",") }

// attract moves the running clients to the site.
func (s *site) attract() {
	for i, front := range s.fronts {
		front.redirect(s.apps[i])
	}
}

func (s *site) command(args ...string) *exec.Cmd {
	return exec.CommandContext(s.t.Context(), testenv.Program(s.t, "streambus"), append(args, "--bootstrap-server", s.address())...)
}

// run runs a command that must succeed.
func (s *site) run(args ...string) {
	s.t.Helper()
	if out, err := s.command(args...).CombinedOutput(); err != nil {
		s.t.Fatalf("streambus %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// use calls f with a client that has no metadata yet.
func (s *site) use(f func(*kgo.Client)) {
	c, err := kgo.NewClient(kgo.SeedBrokers(s.members.Clients()...), kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1))
	s.must(err)
	defer c.Close()
	f(c)
}

// awaitTransactions waits until those of the producers that have left have timed out.
func (s *site) awaitTransactions() {
	s.use(func(c *kgo.Client) {
		testenv.Eventually(s.t, "no transaction is open", func() bool {
			open, err := kadm.NewClient(c).ListTransactions(s.t.Context(), nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
			return err == nil && len(open) == 0
		})
	})
}

// follow starts a mirror, and waits until it is ready.
func (s *site) follow(primary *site) *launch.Process {
	address := freeAddr(s.t)
	mirror := launch.Run(s.t, s.command("mirror", "--from", primary.address(), "--http", address))
	testenv.Eventually(s.t, "the standby is ready", func() bool {
		resp, err := http.Get("http://" + address + "/readyz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	return mirror
}

// The ways in which a primary hands over, and what happens to a topic just before, unseen by the mirror.
var (
	handovers    = []string{"killed", "switched", "planned", "two brokers are killed", "frozen", "still serving its clients"}
	topicChanges = []string{"created", "re-created", "deleted on the new primary", "grown"}
)

// TestSwitches lets two clusters of three take turns as the primary, by the commands of the standby guide, while Java,
// librdkafka and franz-go producers keep running. Every acknowledged record must end up on the last primary or in a file.
func TestSwitches(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	seed := testenv.Seed(*switchSeed)
	t.Log("seed", seed)
	random, saved := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
	fronts := []*proxy{newProxy(t), newProxy(t), newProxy(t)}
	primary, standby := startSite(t, fronts), startSite(t, fronts)
	primary.run("topic", "create", "events", "ledger", "--partitions", "2")
	primary.attract()
	load, stop := startProducers(t, []string{fronts[0].addr(), fronts[1].addr(), fronts[2].addr()})

	ways := testenv.Size(handovers[:2], slices.Repeat(handovers, 3))
	if *switchWays != "" {
		ways = strings.Split(*switchWays, ",")
	} else if testenv.Nightly() {
		random.Shuffle(len(ways), func(i, j int) { ways[i], ways[j] = ways[j], ways[i] })
	}
	topics, partitions := []string{"events", "ledger"}, 2
	for n, way := range ways {
		topic, change := fmt.Sprint("t", n), topicChanges[random.IntN(len(topicChanges))]
		t.Logf("switch %d: the primary is %s, and topic %s is %s", n, way, topic, change)
		create := func(acknowledged bool) {
			primary.run("topic", "create", topic, "--partitions", "1")
			value := fmt.Sprint(topic, "-", random.Uint32())
			primary.use(func(c *kgo.Client) {
				primary.must(c.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
			})
			if acknowledged {
				load.add("ack " + value)
			}
		}
		if change != "created" { // deleting a topic gives its records up
			create(change == "grown")
		}
		mirror := standby.follow(primary)
		load.await(5 + random.IntN(20))
		mirror.Kill()
		switch {
		case change == "created":
			create(true)
		case change == "re-created":
			primary.run("topic", "delete", topic, "--yes")
			create(true)
		case change == "grown":
			partitions++
			primary.use(func(c *kgo.Client) {
				grown, err := kadm.NewClient(c).UpdatePartitions(t.Context(), partitions, topic)
				primary.must(errors.Join(err, grown.Error()))
			})
		}
		load.await(random.IntN(5))

		standby.takeOver(primary, way, change == "re-created" || change == "created")
		standby.attract()
		primary, standby = standby, primary
		load.await(5)
		if change == "deleted on the new primary" {
			primary.run("topic", "delete", topic, "--yes")
		} else {
			topics = append(topics, topic)
		}
		for _, p := range standby.procs {
			p.Signal(syscall.SIGCONT)
		}
		standby.start()
		if way != "switched" {
			standby.run("mirror", "reverse", "--from", primary.address(), "--save", filepath.Join(saved, fmt.Sprint(n)))
		}
	}
	stop()
	primary.awaitTransactions()
	standby.run("mirror", "--once", "--from", primary.address())
	checkSwitches(t, load, primary, standby, topics, saved)
}

// takeOver fails the primary in one of the ways of handovers, and cuts over.
func (s *site) takeOver(primary *site, way string, topicChanged bool) {
	switch way {
	case "switched":
		s.run("mirror", "switch", "--from", primary.address())
		return
	case "planned":
		for _, front := range s.fronts {
			front.redirect(freeAddr(s.t))
		}
		primary.awaitTransactions()
		s.run("mirror", "cutover", "--from", primary.address())
		return
	case "killed":
		primary.procs[0].Kill()
		fallthrough
	case "two brokers are killed":
		primary.procs[1].Kill()
		primary.procs[2].Kill()
	case "frozen":
		for _, p := range primary.procs {
			p.Signal(syscall.SIGSTOP)
		}
	}
	out, err := s.command("mirror", "cutover", "--force", "--from", primary.address(), "--timeout", "5s").CombinedOutput()
	sawChange := topicChanged && regexp.MustCompile(`cut over \d+ topics?, but`).Match(out)
	if err != nil && !sawChange {
		s.t.Fatalf("the forced cutover: %v\n%s", err, out)
	}
}

func checkSwitches(t *testing.T, load *outcomes, primary, standby *site, topics []string, dir string) {
	values := func(s *site) map[string]bool {
		var existing []string
		s.use(func(c *kgo.Client) {
			all, err := kadm.NewClient(c).ListTopics(t.Context())
			s.must(err)
			existing = slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !all.Has(name) })
		})
		all := map[string]bool{}
		for _, records := range readAll(t.Context(), t, &peer{addr: s.members[0].Client}, true, existing...) {
			for _, r := range records {
				all[r.Value] = true
			}
		}
		return all
	}
	present, saved := values(primary), map[string]bool{}
	if mirrored := values(standby); !maps.Equal(present, mirrored) {
		t.Errorf("the primary has %d records, and the standby %d", len(present), len(mirrored))
	}
	files, err := filepath.Glob(filepath.Join(dir, "*", "*", "unmirrored-*.txt"))
	primary.must(err)
	for _, name := range files {
		text, err := os.ReadFile(name)
		primary.must(err)
		for line := range strings.Lines(string(text)) {
			saved[strings.Trim(strings.Fields(line)[4], `"`)] = true
		}
	}
	for value := range load.acked {
		if !present[value] && !saved[value] {
			t.Errorf("%s was acknowledged, and is lost", value)
		}
	}
	for value := range load.aborted {
		if present[value] || saved[value] {
			t.Errorf("%s was aborted; visible: %t, saved as committed: %t", value, present[value], saved[value])
		}
	}
	if n := load.restarts["java-events"]; n > 0 {
		t.Errorf("the guide says that an idempotent Java producer continues, but it restarted %d times", n)
	}
	t.Logf("%d records acknowledged, %d saved, %d aborted; restarts: %v", len(load.acked), len(saved), len(load.aborted), load.restarts)
}

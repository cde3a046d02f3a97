//go:build e2e

package operations

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

const day = 24 * time.Hour

// acceleratedTimers shortens the intervals that follow the monotonic clock, which the test cannot move. It must hold no limit on clients.
var acceleratedTimers = []string{
	"log.retention.check.interval.ms=500", "offsets.retention.check.interval.ms=2000",
	"transaction.remove.expired.transaction.cleanup.interval.ms=2000",
	"leader.imbalance.check.interval.seconds=1", "autopilot.delay.ms=1000", "autopilot.rate=1000000000",
}

// month is an installation with its applications.
type month struct {
	*installation
	program string
	apps    *applications

	hasPromtool bool
}

// TestOrdinaryMonth runs an installation through 30 days of ordinary use and ordinary faults, without an operator. No client may
// be refused for capacity, no page may outlast its fault, and the health check must pass after each event. A guard that fails
// this test blocks innocent users: change the guard, and not the test.
//
// The short form skips the days without an event, has less traffic, and does not fill the state budget. It begins on the last release
// only if that binary is at hand.
func TestOrdinaryMonth(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	m := &month{program: testenv.Program(t, "streambus")}
	t.Run("promtool", func(t *testing.T) {
		if _, err := exec.LookPath("promtool"); err != nil {
			t.Skip("promtool is not installed, so the month runs without its alerts")
		}
		m.hasPromtool = true
	})
	first := m.program
	if testenv.Nightly() || os.Getenv(binaryVariable(lastRelease())) != "" {
		first = releasedProgram(t, lastRelease())
	}
	m.installation = install(t, monthDir(t), first, acceleratedTimers...)
	m.mustRun(first, "user create apps --password-file password")
	m.mustRun(first, "acl create --allow apps --topic * --group * --transactional-id * --operation all")
	m.apps = startApplications(m.installation)
	m.apps.work()
	billing := m.apps.connect(kgo.TransactionalID("billing"))
	events := map[int]struct {
		name   string
		happen func()
	}{
		1:  {"a rolling upgrade", m.upgrade},
		3:  {"a crash of all brokers", m.crashAll},
		6:  {"a login storm", m.apps.loginStorm},
		9:  {"a crash of one broker", m.crashOne},
		12: {"a weekend off", m.weekend},
		17: {"a redeployment", m.apps.redeploy},
		20: {"a replaced disk", m.replaceDisk},
		23: {"kafka-topics.sh --describe", m.apps.describeTopics},
		26: {"a fourth broker", m.addBroker},
		30: {"a redeployment", m.apps.redeploy},
	}
	for n := 1; n <= 30; n++ {
		event, eventful := events[n]
		morning, began := time.Duration(n)*day, time.Now()
		if morning <= m.skew || (!eventful && !testenv.Nightly()) {
			continue
		}
		m.advance(morning - m.skew)
		m.apps.awaitClocks()
		if eventful {
			t.Logf("day %d: %s", n, event.name)
			event.happen()
			m.checkNoRefusals()
		}
		m.awaitHealthy(m.program)
		m.apps.work()
		if testenv.Nightly() {
			m.peakSeason(n, billing)
		}
		m.checkNoRefusals()
		if m.hasPromtool {
			m.await("no page fires", m.pages)
		}
		t.Logf("day %d took %v", n, time.Since(began).Round(100*time.Millisecond))
	}
	m.apps.verify()
	m.await("the crashes' copies are gone", func() error {
		if left, _ := filepath.Glob(filepath.Join(m.dir, "data-*", "set-aside", eventsTopic+"-*")); len(left) > 0 {
			return fmt.Errorf("the brokers still have %v", left)
		}
		return nil
	})
	m.awaitHealthy(m.program)
}

// monthDir returns the directory of the installation. The nightly form writes 14 GB, which few machines have in memory.
func monthDir(t *testing.T) string {
	if testenv.Nightly() {
		return t.TempDir()
	}
	return testenv.MemDir(t)
}

// peakSeason fills the state budgets in the days before a disk is replaced. The billing producer has the oldest ID meanwhile.
func (m *month) peakSeason(today int, billing *kgo.Client) {
	const first, last = 15, 19
	if today == first {
		m.apps.bill(billing)
	}
	if today >= first && today <= last {
		m.apps.runLargeSink()
	}
	if today == last {
		for _, b := range m.machines {
			harness.Must(m.t, b.process.AwaitLog(harness.Context(m.t), "expired the oldest idle transactional IDs early"))
		}
		m.apps.bill(billing)
	}
}

// upgrade follows the manual's procedure.
func (m *month) upgrade() {
	for _, b := range m.machines {
		m.mustRun(m.program, fmt.Sprintf("cluster can-stop %d --wait 2m", b.ID))
		harness.Must(m.t, b.process.Shutdown())
		m.start(m.program, b)
	}
}

// killLeader kills a partition's leader just after it has accepted records that its followers lack. It leaves those paused.
func (m *month) killLeader() (leader *machine, followers []*machine, accepted bool) {
	id := m.apps.leaders()[0]
	send := m.apps.unreplicatedSender(id)
	for _, b := range m.machines {
		if b.ID == int(id) {
			leader = b
		} else {
			b.process.Freeze()
			followers = append(followers, b)
		}
	}
	accepted = send()
	leader.process.Kill()
	return leader, followers, accepted
}

// crashOne leaves the day's traffic to two brokers.
func (m *month) crashOne() {
	leader, followers, _ := m.killLeader()
	for _, b := range followers {
		b.process.Signal(syscall.SIGCONT)
	}
	m.apps.awaitClocks()
	m.apps.work()
	m.start(m.program, leader)
}

// crashAll leaves a copy in set-aside/ that no replica can witness.
func (m *month) crashAll() {
	leader, followers, accepted := m.killLeader()
	for _, b := range followers {
		b.process.Kill()
	}
	m.start(m.program, followers...)
	m.apps.awaitClocks()
	m.start(m.program, leader)
	if accepted {
		harness.Must(m.t, leader.process.AwaitLog(harness.Context(m.t), "keeping a copy of truncated records"))
	}
}

func (m *month) weekend() {
	for _, b := range m.machines {
		b.process.Signal(syscall.SIGTERM)
	}
	for _, b := range m.machines {
		if code := b.process.WaitExit(); code != 0 {
			m.t.Errorf("broker %d exited with %d", b.ID, code)
		}
	}
	m.advance(62 * time.Hour)
	m.start(m.program, m.machines...)
}

func (m *month) replaceDisk() {
	b := m.machines[1]
	b.process.Kill()
	harness.Must(m.t, os.RemoveAll(b.dir))
	m.start(m.program, b)
	m.await("the new disk leads a partition", func() error {
		if leaders := m.apps.leaders(); !slices.Contains(leaders, int32(b.ID)) {
			return fmt.Errorf("the leaders are %v", leaders)
		}
		return nil
	})
}

// addBroker waits while the autopilot fills a new broker. In the nightly form that takes minutes, so only a time without a new
// replica counts as a hang.
func (m *month) addBroker() {
	b := m.addMachine()
	m.start(m.program, b)
	for most, healthy := 0, false; !healthy; {
		m.await("the new broker gets another replica, or the health check passes", func() error {
			err := m.checkHealth(m.program)
			healthy = err == nil
			if entries, _ := os.ReadDir(b.dir); len(entries) > most {
				most = len(entries)
				return nil
			}
			return err
		})
	}
}

var refusalCounter = regexp.MustCompile(`^\w+_refus\w+_total\b`)

// checkNoRefusals finds the refusals that a client's retries have hidden.
func (m *month) checkNoRefusals() {
	for _, b := range m.machines {
		if readiness := b.get(m.t, "/readyz"); strings.Contains(readiness, problem.CapacityExhausted) {
			m.t.Errorf("broker %d has refused a client: %s", b.ID, readiness)
		}
		for series, value := range b.scrape(m.t) {
			if refusalCounter.MatchString(series) && value != "0" {
				m.t.Errorf("broker %d has %s %s", b.ID, series, value)
			}
		}
	}
}

// pages has Prometheus evaluate the shipped alerts on the brokers' current metrics. A page counts while it is still pending, and
// a counter as if it had just reached its value.
func (m *month) pages() error {
	type object = map[string]any
	rulesFile := filepath.Join(testenv.Root(), "deploy", "alerts.yml")
	rules, err := os.ReadFile(rulesFile)
	harness.Must(m.t, err)
	input := []object{{"series": `up{job="streambus"}`, "values": "1 1"}}
	for _, b := range m.machines {
		for series, value := range b.scrape(m.t) {
			name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
			before := value
			if strings.HasSuffix(name, "_total") {
				before = "0"
			}
			if bytes.Contains(rules, []byte(name)) {
				input = append(input, object{"series": fmt.Sprintf(`%s{instance="%d",%s}`, name, b.ID, labels), "values": before + " " + value})
			}
		}
	}
	test, err := json.Marshal(object{"rule_files": []string{rulesFile}, "tests": []object{{"interval": "1m", "input_series": input,
		"promql_expr_test": []object{{"expr": `ALERTS{severity="page"}`, "eval_time": "1m", "exp_samples": []object{}}}}}})
	harness.Must(m.t, err)
	harness.Must(m.t, os.WriteFile(filepath.Join(m.dir, "pages.yml"), test, 0o600))
	if out := m.run("promtool", "test rules pages.yml", ""); out.code != 0 {
		return fmt.Errorf("promtool: %s%s", out.stdout, out.stderr)
	}
	return nil
}

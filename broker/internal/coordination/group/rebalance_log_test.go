package group

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

// logLines collects what a RebalanceLog writes.
type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *logLines) take() []string {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	taken := l.lines
	l.lines = nil
	return taken
}

// expect requires exactly one new line for each pattern.
func (l *logLines) expect(t *testing.T, patterns ...string) {
	t.Helper()
	got := l.take()
	ok := len(got) == len(patterns)
	for i := 0; ok && i < len(got); i++ {
		ok = regexp.MustCompile("level=INFO .*" + patterns[i]).MatchString(got[i])
	}
	if !ok {
		t.Fatalf("logged:\n%swant:\n%s", strings.Join(got, ""), strings.Join(patterns, "\n"))
	}
}

func startLogging(t *testing.T) (*Coordinator, *fakeTopics, *logLines) {
	w, lines := newFakeTopics(fourPartitions), new(logLines)
	limits := w.limits()
	limits.Log = NewRebalanceLog(slog.New(slog.NewTextHandler(lines, nil)))
	c := startOn(t, limits, &memLog{})
	t.Cleanup(c.Close)
	return c, w, lines
}

func TestClassicRebalancesAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, log := startLogging(t)
		join := func(client, member, topic, reason string) *Reply[JoinResult] {
			metadata := binary.BigEndian.AppendUint16([]byte{0, 0, 0, 0, 0, 1}, uint16(len(topic)))
			metadata = append(append(metadata, topic...), 0, 0, 0, 0)
			return c.Join("g", client, Join{
				Identity: Identity{Member: member}, ClientHost: "/h", ProtocolType: ConsumerType, Protocols: []Protocol{{"range", metadata}},
				SessionTimeout: 30 * time.Second, RebalanceTimeout: 10 * time.Second, Reason: reason,
			})
		}
		sync := func(r *Reply[JoinResult]) string {
			a := wait(t, r)
			wait(t, c.Sync("g", Sync{Identity: Identity{Member: a.Member}, Generation: a.Generation}))
			return a.Member
		}
		a := sync(join("a", "", "t", ""))
		log.expect(t,
			`"group rebalance started" group=g protocol=classic old_state=Empty new_state=PreparingRebalance old_generation=0 members=1 reason="member a-\w+ \(client a at /h\) joined"`,
			`"group rebalance completed" group=g protocol=classic old_state=CompletingRebalance new_state=Stable generation=1 members=1`)

		if err := c.Heartbeat("g", Identity{Member: a}, 1); err != nil {
			t.Fatal(err)
		}
		log.expect(t)

		sync(join("a", a, "u", "needs\nu"))
		log.expect(t, `old_state=Stable .* changed its subscription; client reason: needs\\nu"`, `completed.* generation=2`)

		sync(join("b", "", "u", ""))
		log.expect(t, `client b at /h\) joined`,
			`generation=3 members=1 duration=10s removed="member a-.* did not rejoin within the rebalance timeout"`)

		time.Sleep(31 * time.Second)
		log.expect(t, `member b-.* timed out: no heartbeat within the session timeout of 30s`, `new_state=Empty generation=4 members=0`)

		d := sync(join("d", "", "t", ""))
		log.take()
		wait(t, c.LeaveAsync("g", []Identity{{Member: d}}, "closing"))
		log.expect(t, `member d-.* left; client reason: closing"`, `new_state=Empty`)
	})
}

func TestConsumerRebalancesAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w, log := startLogging(t)
		one := beat(t, c, "g", full("m1", 0))
		log.expect(t, `started" group=g protocol=consumer old_state=Empty new_state=Assigning old_epoch=0 epoch=1 members=1 reason="member m1 .* joined"`,
			`completed" .* new_state=Stable epoch=1 members=1`)

		beat(t, c, "g", full("m2", 0))
		log.expect(t, `old_state=Stable new_state=Reconciling old_epoch=1 epoch=2 members=2 reason="member m2 .* joined"`)
		time.Sleep(time.Second)
		one = beat(t, c, "g", full("m1", one.Epoch, one.Assigned...))
		one = beat(t, c, "g", full("m1", one.Epoch, one.Assigned...))
		log.expect(t)
		beat(t, c, "g", minimal("m2", 2))
		log.expect(t, `old_state=Reconciling new_state=Stable epoch=2 members=2 duration=1s`)

		beat(t, c, "g", minimal("m2", consumer.LeaveEpoch))
		one = beat(t, c, "g", minimal("m1", one.Epoch))
		log.expect(t, `epoch=3 members=1 reason="member m2 .* left"`, `completed`)

		w.image.Store(consumer.NewImage(2, map[string]consumer.Topic{"t": {ID: consumer.ID{1}, Partitions: 5}}))
		one = beat(t, c, "g", minimal("m1", one.Epoch))
		log.expect(t, `epoch=4 .* reason="a subscribed topic was`, `completed`)

		h := full("m1", one.Epoch, one.Assigned...)
		h.Topics = []string{"t", "u"}
		beat(t, c, "g", h)
		log.expect(t, `epoch=5 .* changed its subscription`, `completed`)

		time.Sleep(46 * time.Second)
		log.expect(t, `member m1 .* timed out: no heartbeat within the session timeout of 45s`, `new_state=Empty epoch=6 members=0`)
	})
}

func TestRebalanceLogIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, log := startLogging(t)
		cycle := func(group string) { // four lines
			beat(t, c, group, full("m", 0))
			beat(t, c, group, minimal("m", consumer.LeaveEpoch))
		}
		for range 100 {
			cycle("storm")
		}
		cycle("calm")
		if got := log.take(); len(got) != linesPerGroup+4 || !strings.Contains(got[linesPerGroup], "group=calm") {
			t.Fatalf("one group storms and one does not: %d lines", len(got))
		}
		time.Sleep(logWindow)
		log.expect(t, fmt.Sprintf(`too often.* group=storm suppressed_lines=%d state=Empty epoch=200 members=0 last_reason=".* left"`,
			400-linesPerGroup))

		for i := range linesPerBroker {
			cycle(fmt.Sprint("group-", i))
		}
		if got := log.take(); len(got) != linesPerBroker {
			t.Fatalf("many groups: %d lines", len(got))
		}
		time.Sleep(logWindow)
		log.expect(t, fmt.Sprintf(`too many group rebalances.* suppressed_lines=%d`, 3*linesPerBroker))
		cycle("storm")
		log.expect(t, "started", "completed", "started", "completed")
	})
}

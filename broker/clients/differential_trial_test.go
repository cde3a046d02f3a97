//go:build clients

package clients

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// stuckAfter turns a client's hang into the fact "stuck".
const stuckAfter = 2 * time.Minute

// trial is one situation on one cluster, with the clients of all libraries at once. Producers and consumers have separate topics, and
// the test is at the other end of each, so that one client's failure does not change what another sees.
type trial struct {
	*operator
	reporters            *reporters
	output, input        string // the topics of the producers and of the consumers
	producers, consumers []string
	sent, written        int // the next record number of each producer, and of the test
	stored               map[string][]seenRecord
	stuck                map[string]bool
	operatorFacts        []string
}

// await waits until a condition is true for each client. The later steps leave out a client for which it stays false.
func (r *trial) await(clients []string, cond func(client string) bool) {
	deadline := time.Now().Add(stuckAfter)
	for _, name := range clients {
		for !r.stuck[name] && !cond(name) {
			r.stuck[name] = time.Now().After(deadline)
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// startSending starts a burst of each producer.
func (r *trial) startSending(count int) {
	for _, name := range r.producers {
		if !r.stuck[name] {
			r.reporters.start(burst{name: name, topic: r.output, partitions: len(spread), first: r.sent, count: count, keep: true})
		}
	}
	r.sent += count
}

func (r *trial) awaitSent() { r.await(r.producers, r.reporters.isIdle) }

func (r *trial) send(count int) {
	r.startSending(count)
	r.awaitSent()
}

// readOutput reads what the producers have stored. A situation calls it before it deletes those records.
func (r *trial) readOutput() {
	for _, record := range readCommitted(r.ctx, r.t, r.cluster.seeds(), len(spread), r.output) {
		name, number, _ := strings.Cut(string(record.Value), " ")
		r.stored[name] = append(r.stored[name], seenRecord{fmt.Sprint(record.Partition), number})
	}
}

// write writes the test's next records, two to each partition of a topic.
func (r *trial) write(topic string, options ...kgo.Opt) {
	var records []*kgo.Record
	for range 2 * len(spread) {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(r.written % len(spread)), Value: fmt.Append(nil, r.written)})
		r.written++
	}
	harness.Must(r.t, r.client(options...).ProduceSync(r.ctx, records...).FirstErr())
}

// commit commits offsets for each consumer's group, as an earlier member would have.
func (r *trial) commit(offsets kadm.Offsets) {
	for _, name := range r.consumers {
		harness.Must(r.t, r.adm.CommitAllOffsets(r.ctx, name, offsets))
	}
}

// electPreferred asks once for the preferred leader of a topic's first partition, and notes the result.
func (r *trial) electPreferred(topic string) {
	results, err := r.adm.ElectLeaders(r.ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
	harness.Must(r.t, err)
	fact := "elected"
	if refusal, ok := errors.AsType[*kerr.Error](results[topic][0].Err); ok {
		fact = "error " + refusal.Message
	}
	r.operatorFacts = append(r.operatorFacts, fact)
}

func (r *trial) subscribe(topics ...string) {
	for _, name := range r.consumers {
		r.reporters.driverOf(name).consume(name, topics)
	}
}

// members waits until each consumer's group is stable, and returns their member IDs.
func (r *trial) members() map[string]string {
	ids := map[string]string{}
	r.await(r.consumers, func(name string) bool {
		// StreamBus compares a group's offsets with the logs no later than this.
		if _, err := r.adm.FetchOffsets(r.ctx, name); err != nil {
			return false
		}
		groups, err := r.adm.DescribeGroups(r.ctx, name)
		if g := groups[name]; err == nil && g.State == "Stable" && len(g.Members) == 1 {
			ids[name] = g.Members[0].MemberID
		}
		return ids[name] != ""
	})
	return ids
}

// hasReached reports whether a consumer has got each partition's last record of the write that ended before a number.
func (r *trial) hasReached(consumer string, end int) bool {
	for n := end - len(spread); n < end; n++ {
		if !r.reporters.hasConsumed(consumer, n) {
			return false
		}
	}
	return true
}

// awaitConsumed waits until each consumer has reached the end of the last write.
func (r *trial) awaitConsumed() {
	r.await(r.consumers, func(name string) bool { return r.hasReached(name, r.written) })
}

// finish returns each client's facts, and closes the clients.
func (r *trial) finish() map[string][]string {
	all := map[string][]string{}
	for _, name := range slices.Concat(r.producers, r.consumers) {
		all[name] = append(r.reportedFacts(name), r.cluster.tap.of(name)...)
		if r.stuck[name] {
			all[name] = append(all[name], "stuck")
		}
		if r.reporters.isIdle(name) { // Sarama panics if it is closed during a send
			r.reporters.driverOf(name).close(name)
		}
		if isTransactional(name) {
			r.fence(name) // an open transaction would hide the other producers' records
		}
	}
	if len(r.producers) > 0 {
		r.readOutput()
	}
	for _, name := range r.producers {
		all[name] = append(recordFacts("stored", r.stored[name]), all[name]...)
	}
	return all
}

// reportedFacts describes what a client has told its application.
func (r *trial) reportedFacts(name string) []string {
	r.reporters.mu.Lock()
	defer r.reporters.mu.Unlock()
	facts := []string{"acknowledged " + formatRanges(r.reporters.acked[name])}
	if slices.Contains(r.consumers, name) {
		facts = recordFacts("consumed", r.reporters.consumed[name])
	}
	for _, kind := range slices.Sorted(maps.Keys(r.reporters.errs[name])) {
		r.t.Logf("%s got %s: %s", name, kind, r.reporters.errs[name][kind])
		facts = append(facts, "error "+kind)
	}
	return facts
}

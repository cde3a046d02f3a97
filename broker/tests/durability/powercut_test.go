package durability

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	cutStep = flag.Int("broker.cutstep", 0, "cut the power at this operation only; 0: see broker.cuts")
	cuts    = flag.Int("broker.cuts", testenv.Size(5, 15),
		"number of evenly spread power cuts for each protocol, and five times those of a cluster; -1: at each of about 500 operations")
)

// promises records what the broker acknowledged.
type promises struct {
	ended  []outcome // of each transaction, in order
	plain  int64     // offset of in/0 that the group "plain" has committed
	asked  int64     // the last offset that it tried to commit
	member string    // of the group "modern"
	epoch  int32
}

const (
	cutTransactions = 4
	cutTopic        = "ledger"
)

// TestPowerCutAtEveryStep cuts the power at each disk operation and restarts the broker on the surviving data.
// Meanwhile a producer runs transactions over a topic and a group's offsets, a second group commits, and a KIP-848
// group has a member. It covers both transaction protocols.
func TestPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	seed, cuts := testenv.Seed(*harness.CutSeed), *cuts
	if testing.Short() {
		cuts = min(cuts, 2)
	}
	for _, protocol := range []int16{1, 2} {
		t.Run(fmt.Sprintf("transaction.version=%d", protocol), func(t *testing.T) {
			steps := runCut(t, seed, protocol, 0)
			if steps < 20 {
				t.Fatalf("only %d operations: the test covers too little", steps)
			}
			stride := 1
			if cuts > 0 && *cutStep == 0 {
				stride = max(1, steps/cuts)
			}
			tried := 0
			for at := 1 + int(seed%uint64(stride)); at <= steps; at += stride {
				if *cutStep > 0 && at != *cutStep {
					continue
				}
				t.Run(fmt.Sprint("step=", at), func(t *testing.T) {
					runCut(t, seed+uint64(at), protocol, at)
				})
				if t.Failed() {
					t.Fatalf("repeat: go test ./broker/tests/durability -count=1 -run '^TestPowerCutAtEveryStep$' -broker.cutseed=%d -broker.cutstep=%d", seed, at)
				}
				tried++
			}
			t.Logf("seed %d: %d operations, the power was cut at %d of them", seed, steps, tried)
		})
	}
}

// runCut runs the workload once, cuts the power at operation at (0: never), and checks the result. It returns the
// number of operations.
func runCut(t *testing.T, seed uint64, protocol int16, at int) (steps int) {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	d := &harness.CutDisk{Inner: disk.NewMem(), Off: cancel, Rng: rand.New(rand.NewPCG(seed, 1))}
	b := harness.StartWith(t, broker.Options{FS: victim.Around(d.Inner, d.Around)}, "/data", harness.FastHeartbeats...)
	adm := b.Admin()
	for topic, partitions := range map[string]int32{cutTopic: 2, "in": 1} {
		if _, err := adm.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	d.CutAt(at) // exclude the setup
	var acked promises
	opts := []kgo.Opt{kgo.TransactionalID("cut"), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if protocol < 2 {
		opts = append(opts, kgo.MaxVersions(harness.MaxProduceVersion(11)))
	}
	c := b.Client(opts...)
	for n := range int64(cutTransactions) {
		if acked.ended = append(acked.ended, cutTransaction(ctx, t, c, n)); acked.ended[n] == unknown {
			break
		}
		acked.asked = n + 1
		if err := commitPlain(ctx, adm, n+1); err != nil {
			break
		}
		acked.plain = n + 1
		if resp, err := heartbeatKIP848(ctx, b.Client(), acked.member, acked.epoch); err == nil {
			acked.member, acked.epoch = *resp.MemberID, resp.MemberEpoch
		} else {
			break
		}
	}
	if at == 0 && (len(acked.ended) != cutTransactions || slices.Contains(acked.ended, unknown) ||
		acked.plain != cutTransactions || acked.member == "") {
		t.Fatalf("no power cut, but %+v", acked)
	}
	c.Close()
	b.Stop()
	left := d.Survivor()
	if left == nil { // the workload finished first
		left = d.Inner
	}
	afterCut(t, left, acked)
	return d.Steps()
}

// cutTransaction runs the nth transaction; every third is aborted.
func cutTransaction(ctx context.Context, t *testing.T, c *kgo.Client, n int64) outcome {
	if err := c.BeginTransaction(); err != nil {
		return unknown
	}
	written := make(chan error, 1)
	go func() {
		written <- c.ProduceSync(ctx, &kgo.Record{Topic: cutTopic, Partition: 0, Value: fmt.Append(nil, n)},
			&kgo.Record{Topic: cutTopic, Partition: 1, Value: fmt.Append(nil, n)}).FirstErr()
	}()
	select {
	case err := <-written:
		if err != nil {
			return unknown
		}
	case <-ctx.Done(): // otherwise the client retries AddPartitionsToTxn forever after the power cut
		return unknown
	}
	id, epoch, err := c.ProducerID(ctx)
	if err != nil {
		return unknown
	}
	add := kmsg.NewAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = "cut", id, epoch, "copy"
	added, err := add.RequestWith(ctx, c)
	if err != nil || added.ErrorCode != 0 {
		if err == nil && !stopping(added.ErrorCode) {
			t.Errorf("AddOffsetsToTxn: %v", kerr.ErrorForCode(added.ErrorCode))
		}
		return unknown
	}
	listed, err := kadm.NewClient(c).ListTopics(ctx, "in")
	if err != nil {
		return unknown
	}
	commit := kmsg.NewTxnOffsetCommitRequest()
	commit.TransactionalID, commit.ProducerID, commit.ProducerEpoch, commit.Group, commit.Generation = "cut", id, epoch, "copy", -1
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Offset = n + 1
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "in", TopicID: listed["in"].ID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	committing, err := commit.RequestWith(ctx, c)
	if err != nil {
		return unknown
	}
	if e := committing.Topics[0].Partitions[0].ErrorCode; e != 0 {
		if !stopping(e) {
			t.Errorf("TxnOffsetCommit: %v", kerr.ErrorForCode(e))
		}
		return unknown
	}
	end := kgo.TransactionEndTry(n%3 != 2)
	if err := c.EndTransaction(ctx, end); err != nil {
		return unknown
	}
	if end {
		return committed
	}
	return aborted
}

// stopping reports whether a response may come from a broker whose disk has failed.
func stopping(code int16) bool {
	err := kerr.ErrorForCode(code)
	return kerr.IsRetriable(err) || errors.Is(err, kerr.UnknownServerError) || errors.Is(err, kerr.KafkaStorageError)
}

func commitPlain(ctx context.Context, adm *kadm.Client, at int64) error {
	var o kadm.Offsets
	o.AddOffset("in", 0, at, -1)
	resp, err := adm.CommitOffsets(ctx, "plain", o)
	if err != nil {
		return err
	}
	return resp.Error()
}

// heartbeatKIP848 sends a member's first or a later heartbeat.
func heartbeatKIP848(ctx context.Context, c *kgo.Client, member string, epoch int32) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	r := kmsg.NewConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = "modern", member, epoch
	if member == "" {
		r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = "somebody", 0, 60_000
		r.SubscribedTopicNames, r.Topics = []string{cutTopic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	resp, err := r.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	return resp, nil
}

// afterCut starts a broker on the surviving data, ends open transactions, and compares the state with the
// acknowledgements.
func afterCut(t *testing.T, left *disk.Mem, acked promises) {
	t.Helper()
	b := harness.StartWith(t, broker.Options{FS: left}, "/data", harness.FastHeartbeats...)
	defer b.Stop()
	ctx := harness.Context(t)
	successor := b.Client(kgo.TransactionalID("cut"))
	if err := successor.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := successor.ProducerID(ctx); err != nil {
		t.Fatalf("the transactional id cannot be taken over: %v", err)
	}
	seen := map[string]int{}
	for _, v := range harness.ReadAll(t, b, cutTopic, kgo.ReadCommitted()) {
		seen[v]++
	}
	offset := int64(-1) // the expected offset of the group "copy"
	for n, was := range acked.ended {
		got := seen[fmt.Sprint(n)]
		delete(seen, fmt.Sprint(n))
		switch {
		case was == committed && got != 2, was == aborted && got != 0, was == unknown && got != 0 && got != 2:
			t.Errorf("transaction %d was %s, and %d of its 2 records are seen", n, was, got)
		}
		if got == 2 { // atomicity includes its offsets
			offset = int64(n) + 1
		}
	}
	if len(seen) > 0 {
		t.Errorf("also visible: %v", slices.Collect(maps.Keys(seen)))
	}
	if at := offsetOf(ctx, t, b, "copy"); at != offset {
		t.Errorf("the group \"copy\" is at %d, the transactions that are seen say %d; %v", at, offset, acked.ended)
	}
	if at := offsetOf(ctx, t, b, "plain"); at < acked.plain && acked.plain > 0 || at > acked.asked {
		t.Errorf("the group \"plain\" is at %d; acknowledged %d, requested %d", at, acked.plain, acked.asked)
	}
	if acked.member != "" {
		resp, err := heartbeatKIP848(ctx, b.Client(), acked.member, acked.epoch)
		if err != nil || resp.MemberEpoch < acked.epoch {
			t.Errorf("the member %s of epoch %d is not known any more: %v %+v", acked.member, acked.epoch, err, resp)
		}
	}
	if err := commitPlain(ctx, b.Admin(), 100); err != nil { // the broker works
		t.Error(err)
	}
}

// offsetOf returns a group's committed offset for in/0, or -1.
func offsetOf(ctx context.Context, t *testing.T, b *harness.Broker, group string) int64 {
	t.Helper()
	offsets, err := b.Admin().FetchOffsets(ctx, group)
	if err != nil {
		t.Fatal(err)
	}
	if o, ok := offsets.Lookup("in", 0); ok {
		return o.At
	}
	return -1
}

// outcome is what a producer was told about its transaction.
type outcome string

const (
	committed outcome = "committed"
	aborted   outcome = "aborted"
	unknown   outcome = "unknown"
)

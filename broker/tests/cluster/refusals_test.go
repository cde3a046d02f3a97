package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// sequenceFixture is a cluster with the topic t, whose partition has changed leaders.
type sequenceFixture struct {
	*harness.Cluster
	adm *kadm.Client
}

func newSequenceFixture(t *testing.T, set ...string) sequenceFixture {
	c := harness.StartCluster(t, append(set, harness.LongSession, "auto.create.topics.enable=false")...)
	f := sequenceFixture{c, kadm.NewClient(c.Client())}
	f.createTopic()
	return f
}

// createTopic leaves the partition on the first broker.
func (f sequenceFixture) createTopic() {
	harness.CreateReplicated(f.T, f.adm, 1, "t")
	f.moveTo(1)
	f.moveTo(0)
}

// moveTo makes a broker the partition's only replica.
func (f sequenceFixture) moveTo(index int) {
	harness.Reassign(f.T, f.adm, "t", int32(index+1))
	f.dialLeader(index)
}

func (f sequenceFixture) dialLeader(index int) *harness.RawConn {
	conn := harness.Dial(f.T, f.Brokers[index].Endpoint)
	testenv.Eventually(f.T, "the broker leads", func() bool {
		var resp wire.ListOffsetsResponse
		conn.Call(7, harness.ListOffsetsRequest("t", 0, -1), &resp)
		return resp.Topics[0].Partitions[0].ErrorCode == wire.CodeNone
	})
	return conn
}

func (f sequenceFixture) newProducer(index int) batch.ProducerID {
	conn := harness.Dial(f.T, f.Brokers[index].Endpoint)
	var resp wire.InitProducerIDResponse
	testenv.Eventually(f.T, "the broker assigns an ID", func() bool {
		conn.Call(4, &wire.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}, &resp)
		return resp.ErrorCode == wire.CodeNone
	})
	return batch.ProducerID(resp.ProducerID)
}

// want sends batches without waiting, and expects one code for all of them.
func (f sequenceFixture) want(conn *harness.RawConn, code wire.ErrorCode, id batch.ProducerID, sequences ...batch.Sequence) {
	f.T.Helper()
	var sent []int32
	for _, sequence := range sequences {
		sent = append(sent, conn.Send(9, harness.ProduceRequest("t", 0, harness.Batch(id, 0, sequence, "v"))))
	}
	for n, corr := range sent {
		var resp wire.ProduceResponse
		conn.Recv(9, corr, &resp)
		if got := resp.Topics[0].Partitions[0].ErrorCode; got != code {
			f.T.Fatalf("producer %d, sequence %d: %v, want %v", id, sequences[n], got, code)
		}
	}
}

// A new producer's first batch is in flight to the old leader, and its next ones reach the new leader, which has restarted since
// the producer got its ID. That rule spares the producers whose earlier batches were committed.
func TestNewProducerAtANewLeader(t *testing.T) {
	t.Parallel()
	f := newSequenceFixture(t)
	ids := []batch.ProducerID{f.newProducer(0), f.newProducer(1), f.newProducer(2)}
	f.Brokers[1].Stop()
	f.Start(1)
	f.moveTo(1)
	for _, id := range ids {
		conn := f.dialLeader(1)
		f.want(conn, wire.CodeOutOfOrderSequenceNumber, id, 1, 2)
		f.want(conn, wire.CodeNone, id, 0, 1, 2)
	}
	for _, ofAnotherCluster := range []batch.ProducerID{7, 1 << 53} {
		f.want(f.dialLeader(1), wire.CodeNone, ofAnotherCluster, 5, 6)
	}

	var all kadm.Offsets
	all.AddOffset("t", 0, -1, -1)
	testenv.Eventually(t, "the records are deleted", func() bool {
		deleted, err := f.adm.DeleteRecords(harness.Context(t), all)
		return err == nil && deleted.Error() == nil
	})
	f.moveTo(2)
	f.Brokers[2].Stop()
	f.Start(2)
	f.want(f.dialLeader(2), wire.CodeNone, ids[0], 3, 4)

	_, err := f.adm.DeleteTopic(harness.Context(t), "t")
	harness.Must(t, err)
	f.createTopic()
	f.want(f.dialLeader(0), wire.CodeNone, ids[0], 5, 6)
}

// With this expiration no ID counts as new. The log's own state shows that it has forgotten no producer, also after a restart.
func TestOldProducerAtANewLeader(t *testing.T) {
	t.Parallel()
	f := newSequenceFixture(t, "producer.id.expiration.ms=299000")
	ids := []batch.ProducerID{f.newProducer(0), f.newProducer(0), f.newProducer(0)}
	harness.CreateReplicated(t, f.adm, 1, "unrelated")
	_, err := f.adm.DeleteTopic(harness.Context(t), "unrelated")
	harness.Must(t, err)
	for index, id := range ids[:2] {
		f.moveTo(index)
		f.Brokers[index].Stop()
		f.Start(index)
		conn := f.dialLeader(index)
		f.want(conn, wire.CodeOutOfOrderSequenceNumber, id, 1, 2)
		f.want(conn, wire.CodeNone, id, 0, 1, 2)
	}

	// The log cannot tell this record from a forgotten producer's.
	f.want(f.dialLeader(1), wire.CodeNone, batch.NoProducerID, 0)
	f.want(f.dialLeader(1), wire.CodeNone, ids[2], 1, 2)
}

// A producer continues if an unclean election has lost all its batches, as on Kafka. One that starts later must begin at 0.
func TestProducersAfterAnUncleanElection(t *testing.T) {
	t.Parallel()
	f := newSequenceFixture(t, "min.insync.replicas=1")
	harness.Reassign(t, f.adm, "t", 1, 2)
	f.Brokers[1].Stop()
	id := f.newProducer(2)
	f.want(f.dialLeader(0), wire.CodeNone, id, 0, 1)
	f.Brokers[0].Stop()
	f.Start(1)
	testenv.Eventually(t, "broker 2 is elected", func() bool {
		r, err := f.adm.ElectLeaders(harness.Context(t), kadm.ElectLiveReplica, kadm.TopicsSet{"t": {0: {}}})
		return err == nil && r["t"][0].Err == nil
	})
	conn := f.dialLeader(1)
	f.want(conn, wire.CodeNone, id, 2, 3)

	later := f.newProducer(1)
	f.want(conn, wire.CodeOutOfOrderSequenceNumber, later, 1)
	f.want(conn, wire.CodeNone, later, 0, 1)
}

// An expired producer continues without an error, on its connection or a new one. Some clients reorder their records after any.
func TestIdleProducerContinues(t *testing.T) {
	t.Parallel()
	f := newSequenceFixture(t, "producer.id.expiration.ms=2000", "log.retention.check.interval.ms=100")
	stays, reconnects, conn := f.newProducer(0), f.newProducer(0), f.dialLeader(0)
	f.want(conn, wire.CodeNone, stays, 0)
	f.want(conn, wire.CodeNone, reconnects, 0)
	testenv.Eventually(t, "the producers expire", func() bool {
		known, err := f.adm.DescribeProducers(harness.Context(t), kadm.TopicsSet{"t": {0: {}}})
		partitions := known.SortedPartitions()
		return err == nil && len(partitions) == 1 && partitions[0].Err == nil && len(known.SortedProducers()) == 0
	})
	f.want(conn, wire.CodeNone, stays, 1)
	f.want(f.dialLeader(0), wire.CodeNone, reconnects, 1)
}

package mirror

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// wantProduce sends a batch to partition 0 of the topic t.
func (s *site) wantProduce(b batch.Batch, code wire.ErrorCode) {
	s.t.Helper()
	var resp wire.ProduceResponse
	harness.Dial(s.t, s.addrs[0]).Call(9, harness.ProduceRequest("t", 0, b), &resp)
	if got := resp.Topics[0].Partitions[0]; got.ErrorCode != code {
		s.t.Fatalf("producer %d, sequence %d: %v, want %v", b.ProducerID(), b.BaseSequence(), got.ErrorCode, code)
	}
}

func (s *site) newProducerID() batch.ProducerID {
	s.t.Helper()
	var resp wire.InitProducerIDResponse
	harness.Dial(s.t, s.addrs[0]).Call(4, &wire.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}, &resp)
	if resp.ErrorCode != wire.CodeNone {
		s.t.Fatal(resp.ErrorCode)
	}
	return batch.ProducerID(resp.ProducerID)
}

// A producer keeps its ID and its sequence while it moves to the standby and back, beside a producer of the standby.
func TestRunningProducerChangesClusters(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	a, b := startSite(t), startSite(t)
	a.create(nil, "t")
	running, fresh := a.newProducerID(), b.newProducerID()
	a.wantProduce(harness.Batch(running, 0, 0, "a0"), wire.CodeNone)
	b.takeOver(a)
	b.wantProduce(harness.Batch(fresh, 0, 0, "b0"), wire.CodeNone)
	b.wantProduce(harness.Batch(fresh, 0, 1, "b1"), wire.CodeNone)
	b.wantProduce(harness.Batch(running, 0, 1, "a1"), wire.CodeNone)
	a.wantReverse(b, admin.ReverseOptions{}, "t kept 0/0/0")
	a.takeOver(b)
	a.wantProduce(harness.Batch(running, 0, 2, "a2"), wire.CodeNone)
	a.wantProduce(harness.Batch(fresh, 0, 2, "b2"), wire.CodeNone)
	a.want("t", "a0 b0 b1 a1 a2 b2")
}

// Two running producers may have one ID: often if Apache Kafka or an earlier release assigned it, and rarely after a restore.
// The batch of one does not pass for a retry of the other's, also after a restart, and a real retry still does.
func TestProducersWithOneID(t *testing.T) {
	t.Parallel()
	const accepted, refused = wire.CodeNone, wire.CodeOutOfOrderSequenceNumber
	for id, unproven := range map[batch.ProducerID]wire.ErrorCode{0: refused, 1 << 50: accepted} {
		record := func(ms int64, key, value []byte, headers ...batch.Header) batch.Batch {
			b := batch.Builder{ProducerID: id, Sequenced: true}
			b.Add(time.UnixMilli(ms), key, value, headers...)
			return b.Batch()
		}
		now, value := time.Now().UnixMilli(), []byte("first")
		first := record(now, nil, value)
		compressed, err := codec.Encode(first.Plain(nil, nil), batch.Gzip, first.Records())
		data := harness.MemDir(t)
		broker := harness.Start(t, data)
		s := newSite(t, broker.Endpoint)
		s.must(err)
		s.create(nil, "t")
		s.wantProduce(first, accepted)
		for range 2 {
			s.wantProduce(record(now, nil, []byte("other")), refused)
			s.wantProduce(record(now, []byte{}, value), refused)
			s.wantProduce(record(now, nil, value, batch.Header{Key: []byte("h")}), refused)
			s.wantProduce(first, accepted)
			s.wantProduce(first.Recoded(compressed, batch.Gzip), accepted)
			s.wantProduce(record(now+1, nil, value), accepted)
			broker.Stop()
			broker = harness.Start(t, data)
			s = newSite(t, broker.Endpoint)
		}
		s.wantProduce(harness.Batch(id, 0, 1, "second"), accepted)
		s.want("t", "first second")

		var before kadm.Offsets
		before.AddOffset("t", 0, 1, -1)
		_, err = s.adm.DeleteRecords(s.ctx, before)
		s.must(err)
		s.wantProduce(first, unproven)
		s.wantProduce(harness.Batch(id, 1, 0, "other"), accepted) // as clients continue
	}
}

// olderRelease is a connection to a broker that does not know wire.TagChecksRetries: it changes that tag in requests.
type olderRelease struct{ net.Conn }

func (c olderRelease) Write(request []byte) (int, error) {
	if wire.Key(binary.BigEndian.Uint16(request[4:])) == wire.KeyDescribeCluster {
		request = bytes.Replace(request, binary.AppendUvarint(nil, wire.TagChecksRetries), binary.AppendUvarint(nil, wire.TagChecksRetries+1), 1)
	}
	return c.Conn.Write(request)
}

func TestTargetOfAnOlderReleaseIsRefused(t *testing.T) {
	t.Parallel()
	a, b := startSite(t), startSite(t)
	a.create(nil, "t")
	a.write("t", "one")
	b.catchUp(a)

	older, err := admin.Connect(admin.Options{Brokers: b.addrs, Dial: func(ctx context.Context) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", b.addrs[0])
		return olderRelease{conn}, err
	}})
	b.must(err)
	defer older.Close()
	b.Client = older
	for name, cutOver := range map[string]func() ([]admin.Result, error){
		"cutover":        func() ([]admin.Result, error) { return b.Cutover(b.ctx, a.Client, standbyOptions) },
		"forced cutover": func() ([]admin.Result, error) { return b.force(lost(t)) },
	} {
		if opened, err := cutOver(); len(opened) > 0 || !strings.Contains(fmt.Sprint(err), "upgrade it through 0.9") {
			t.Errorf("a %s opens %v, and returns %v", name, opened, err)
		}
	}
}

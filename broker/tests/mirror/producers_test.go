package mirror

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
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

// A target's broker that could confuse producer IDs makes the mirror unready, stops a cutover, and fails a forced one, which
// still opens the topics.
func TestTargetOfAnOlderRelease(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const row = "broker producer-ids/"
	for name, finish := range map[string]func(a, b *site) ([]admin.Result, error){
		"forced":            func(a, b *site) ([]admin.Result, error) { return b.force(a) },
		"forced, no source": func(a, b *site) ([]admin.Result, error) { return b.force(lost(a.t)) },
		"upgraded since": func(a, b *site) ([]admin.Result, error) {
			return newSite(b.t, b.addrs...).force(lost(a.t))
		},
		"waived": func(a, b *site) ([]admin.Result, error) {
			return b.Cutover(b.ctx, a.Client, admin.MirrorOptions{Waive: []string{"broker:producer-ids/*"}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := startSite(t), startSite(t)
			older, err := admin.Connect(admin.Options{Brokers: b.addrs, Dial: func(ctx context.Context) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, "tcp", b.addrs[0])
				return olderRelease{conn}, err
			}})
			b.must(err)
			defer older.Close()
			b.Client = older
			a.create(nil, "t")
			a.write("t", "one")
			b.catchUp(a)
			status, stop := b.follow(a)
			testenv.Eventually(t, "the status names the broker", func() bool { return strings.Contains(fmt.Sprint(status().Differences), row) })
			stop()
			if opened, err := b.Cutover(b.ctx, a.Client, standbyOptions); len(opened) > 0 || !strings.Contains(fmt.Sprint(err), row) {
				t.Fatalf("cut over %v: %v", opened, err)
			}
			opened, err := finish(a, b)
			if name == "waived" || name == "upgraded since" {
				b.must(err)
			} else if !errors.Is(err, admin.ErrMirrorDiffers) || strings.Count(err.Error(), row) != 1 {
				t.Errorf("want the broker named once: %v", err)
			}
			if len(opened) != 1 {
				t.Errorf("cut over %v", opened)
			}
		})
	}
}

// The metadata has the capabilities of a broker that is down, and only that broker is named.
func TestTargetHasAnOlderBrokerThatIsDown(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	a, b := startSite(t), newSite(t, c.Brokers[0].Endpoint)
	a.create(nil, "t")
	a.write("t", "one")
	b.catchUp(a)

	older := rpc.Broker{ID: 4, Directory: meta.UUID{1}, Life: meta.UUID{2}, Peers: "BROKERS", Features: map[string]rpc.Range{}}
	for i, port := range freeport.Find(t, 2) {
		older.Endpoints = append(older.Endpoints, rpc.Endpoint{Listener: []string{"BROKERS", "PLAINTEXT"}[i], Host: "127.0.0.1", Port: uint16(port)})
	}
	for _, f := range meta.Features {
		older.Features[f.Name] = rpc.Range{Min: f.Min, Max: f.Max}
	}
	m, err := b.adm.Metadata(b.ctx)
	b.must(err)
	cluster, err := base64.RawURLEncoding.DecodeString(m.Cluster)
	b.must(err)
	pool := transport.Pool{Dialer: &transport.Dialer{Timeout: harness.Timeout}}
	defer pool.Close()
	testenv.Eventually(t, "the controller registers the broker", func() bool {
		controller := transport.Target{Address: c.Members[harness.AwaitController(t, c.Client())-1].Peer}
		_, err := pool.Call(b.ctx, controller, &wire.PeerRequest{ClusterID: wire.UUID(cluster), Call: rpc.CallRegister, Body: rpc.Encode(older)})
		return err == nil
	})
	for _, member := range c.Brokers {
		conn := harness.Dial(t, member.Endpoint)
		testenv.Eventually(t, "each broker has the registration", func() bool {
			var resp wire.DescribeClusterResponse
			conn.Call(2, &wire.DescribeClusterRequest{EndpointType: wire.EndpointBrokers, IncludeFencedBrokers: true}, &resp)
			return len(resp.Brokers) == 4
		})
	}

	opened, err := b.Cutover(b.ctx, a.Client, standbyOptions)
	if text := fmt.Sprint(err); len(opened) > 0 || !strings.Contains(text, "broker producer-ids/4") || strings.Count(text, "broker producer-ids/") != 1 {
		t.Fatalf("cut over %v: %v", opened, err)
	}
}

package mock

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// farAhead is an offset that the log never reaches.
const farAhead = 1 << 30

// atProduce calls inject for produce request number Options.At. inject returns a response, or nil to let kfake handle
// the request.
func (b *Broker) atProduce(inject func(*kmsg.ProduceRequest) kmsg.Response) {
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if b.requests.Add(1) != int64(b.opts.At) {
			return nil, nil, false
		}
		resp := inject(r.(*kmsg.ProduceRequest))
		return resp, nil, resp != nil
	})
}

func (b *Broker) lose(req *kmsg.ProduceRequest) kmsg.Response {
	b.injected.Add(1)
	return produceResponse(req, farAhead, 0)
}

// early is an offset that another record holds by the time the bug triggers.
const early = 5

func (b *Broker) rollback(req *kmsg.ProduceRequest) kmsg.Response {
	b.injected.Add(1)
	return produceResponse(req, early, 0)
}

func (b *Broker) repeat(req *kmsg.ProduceRequest) kmsg.Response {
	again := cloneRequest(req)
	b.wg.Go(func() { b.store(again) })
	return nil
}

func (b *Broker) misplace(req *kmsg.ProduceRequest) kmsg.Response {
	b.offLoop(func() { b.store(cloneRequest(req)) })
	return produceResponse(req, early, 0)
}

func (b *Broker) keepRefused(req *kmsg.ProduceRequest) kmsg.Response {
	b.offLoop(func() { b.store(cloneRequest(req)) })
	return produceResponse(req, -1, kerr.InvalidRecord.Code)
}

// freeze blocks kfake's only event loop, and so every connection.
func (b *Broker) freeze(*kmsg.ProduceRequest) kmsg.Response {
	b.injected.Add(1)
	b.sleep(b.opts.Pause)
	return nil
}

// successors is how many batches overtake the one that reorder holds back. Two producers share the partition, and only
// one's order is affected.
const successors = 12

// reorder acknowledges a batch and stores it after its successors in the partition.
func (b *Broker) reorder() {
	var held *kmsg.ProduceRequest // kfake calls control functions serially
	passed := 0
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		req := r.(*kmsg.ProduceRequest)
		if b.requests.Add(1) == int64(b.opts.At) {
			held = cloneRequest(req)
			return produceResponse(req, farAhead, 0), nil, true
		}
		if held == nil || req.Topics[0].Partitions[0].Partition != held.Topics[0].Partitions[0].Partition {
			return nil, nil, false
		}
		passed++
		if passed == successors {
			late := held
			b.wg.Go(func() { b.store(late) })
		}
		return nil, nil, false
	})
}

// corrupt flips a bit in the last value of the first batch, and recomputes the CRC, which is at byte 17 and covers byte
// 21 onward.
func (b *Broker) corrupt(req *kmsg.ProduceRequest) kmsg.Response {
	batch := req.Topics[0].Partitions[0].Records
	batch[len(batch)-20] ^= 0x10
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	b.injected.Add(1)
	return nil
}

// showAborted serves read_committed fetches as read_uncommitted, so the response lists no aborted transactions.
func (b *Broker) showAborted() {
	b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if req := r.(*kmsg.FetchRequest); req.IsolationLevel == 1 {
			req.IsolationLevel = 0
			b.injected.Add(1)
		}
		return nil, nil, false
	})
}

// undoAt is the commit or abort that undo inverts. It comes after those of the probes.
const undoAt = 5

// undo turns one commit into an abort, or the reverse.
func (b *Broker) undo(commit bool) {
	ends := 0 // kfake calls control functions serially
	b.ControlKey(int16(kmsg.EndTxn), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		req := r.(*kmsg.EndTxnRequest)
		if req.Commit != commit {
			return nil, nil, false
		}
		ends++
		if ends == undoAt {
			req.Commit = !commit
			b.injected.Add(1)
		}
		return nil, nil, false
	})
}

// forget stores the first commit of each partition, and acknowledges later ones without storing them.
func (b *Broker) forget() {
	type partition struct {
		group, topic string
		id           [16]byte // newer versions identify topics by ID
		number       int32
	}
	kept := map[partition]bool{} // kfake calls control functions serially
	b.ControlKey(int16(kmsg.OffsetCommit), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		req := r.(*kmsg.OffsetCommitRequest)
		resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
		later := true
		for _, t := range req.Topics {
			rt := kmsg.NewOffsetCommitResponseTopic()
			rt.Topic, rt.TopicID = t.Topic, t.TopicID
			for _, p := range t.Partitions {
				at := partition{req.Group, t.Topic, t.TopicID, p.Partition}
				later = later && kept[at]
				kept[at] = true
				rp := kmsg.NewOffsetCommitResponseTopicPartition()
				rp.Partition = p.Partition
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		if later {
			b.injected.Add(1)
		}
		return resp, nil, later
	})
}

// produceResponse returns a response with the same base offset and error code for every partition.
func produceResponse(req *kmsg.ProduceRequest, base int64, code int16) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	for _, t := range req.Topics {
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rp := kmsg.NewProduceResponseTopicPartition()
			rp.Partition, rp.BaseOffset, rp.ErrorCode = p.Partition, base, code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// store appends a request's batches through a separate client.
func (b *Broker) store(req *kmsg.ProduceRequest) {
	opts := []kgo.Opt{kgo.SeedBrokers(b.ListenAddrs()...)}
	if b.opts.Network != nil {
		opts = append(opts, kgo.Dialer(b.opts.Network.DialContext))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		b.fail(err)
		return
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if _, err := req.RequestWith(ctx, client); err != nil {
		b.fail(fmt.Errorf("storing a batch through a separate client: %w", err))
		return
	}
	b.injected.Add(1)
}

// cloneRequest copies a request, because its records belong to kfake's connection buffer.
func cloneRequest(req *kmsg.ProduceRequest) *kmsg.ProduceRequest {
	cp := *req
	cp.Topics = slices.Clone(req.Topics)
	for i := range cp.Topics {
		cp.Topics[i].Partitions = slices.Clone(cp.Topics[i].Partitions)
		for j := range cp.Topics[i].Partitions {
			cp.Topics[i].Partitions[j].Records = slices.Clone(cp.Topics[i].Partitions[j].Records)
		}
	}
	return &cp
}

// garbler flips one bit in the broker's output once it is armed.
type garbler struct {
	broker  *Broker
	network func(network, address string) (net.Listener, error)
	armed   atomic.Bool
}

// magic starts a record's stamp (stamps.Stamp). The garbler uses it to find one of the load's records.
var magic = []byte("LSb1")

func (g *garbler) arm(*kmsg.ProduceRequest) kmsg.Response {
	g.armed.Store(true)
	return nil
}

func (g *garbler) listen(network, address string) (net.Listener, error) {
	l, err := g.network(network, address)
	return garbledListener{l, g}, err
}

type garbledListener struct {
	net.Listener
	garbler *garbler
}

func (l garbledListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return garbledConn{c, l.garbler}, err
}

type garbledConn struct {
	net.Conn
	garbler *garbler
}

func (c garbledConn) Write(b []byte) (int, error) {
	if at := bytes.LastIndex(b, magic); at >= 0 && c.garbler.armed.CompareAndSwap(true, false) {
		b = bytes.Clone(b)
		b[at+len(magic)] ^= 1
		c.garbler.broker.injected.Add(1)
	}
	return c.Conn.Write(b)
}

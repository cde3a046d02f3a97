package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// DeadLetters implements share.DeadLetterSink. It sends ordinary requests, so that a dead letter passes the same checks
// as any record. They bypass ACLs: the topic's name and its errors.deadletterqueue.group.enable are the permission.
type DeadLetters struct{ *Server }

const deadLetterTimeout = 10 * time.Second

// deadLetterPrincipal is the principal with which a broker writes dead letters.
func deadLetterPrincipal(node string) string { return "Broker:" + node }

// Prepare implements share.DeadLetterSink. It creates a missing topic if the broker's settings allow that.
func (d DeadLetters) Prepare(ctx context.Context, name string) (maxBytes int, err error) {
	v := d.Topics.Live().View()
	if fault := topics.CheckDeadLetterTopic(v, d.Store.Image(), name); fault != "" {
		return 0, errors.New(fault)
	}
	if d.Topics.Topic(name) == nil && v.Bool(topics.DeadLetterCreate) {
		if err := d.create(ctx, name); err != nil {
			return 0, fmt.Errorf("create the topic: %w", err)
		}
	}
	t := d.Topics.Topic(name)
	if t == nil || !t.DeadLetters {
		return 0, fmt.Errorf("the topic does not exist; create it with %s=true", topics.DeadLetterEnable)
	}
	return t.Rules.MaxBytes + topics.DeadLetterHeadroom, nil
}

func (d DeadLetters) create(ctx context.Context, name string) error {
	on := "true"
	req := &wire.CreateTopicsRequest{TimeoutMs: int32(deadLetterTimeout.Milliseconds()), Topics: []wire.CreateTopicsRequestTopic{{
		Name: name, NumPartitions: -1, ReplicationFactor: -1, Configs: []wire.CreateTopicsRequestConfig{{Name: topics.DeadLetterEnable, Value: &on}}}}}
	var resp wire.CreateTopicsResponse
	if err := d.send(ctx, d.NodeID, 7, req, &resp); err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return errDeadLetterResponse
	}
	if t := resp.Topics[0]; t.ErrorCode != wire.CodeNone && t.ErrorCode != wire.CodeTopicAlreadyExists {
		return fmt.Errorf("%v: %s", t.ErrorCode, deref(t.ErrorMessage))
	}
	return nil
}

var errDeadLetterResponse = errors.New("the response does not match the request")

// Write implements share.DeadLetterSink.
func (d DeadLetters) Write(ctx context.Context, name string, source int32, b batch.Batch) error {
	t := d.Topics.Topic(name)
	if t == nil {
		return noTopic(name)
	}
	index := source % int32(t.Partitions)
	leader := d.metadata.leaderOf(t, index)
	if leader == meta.NoBroker {
		return fmt.Errorf("partition %d has no leader", index)
	}

	req := &wire.ProduceRequest{Acks: -1, TimeoutMs: int32(deadLetterTimeout.Milliseconds() / 2), Topics: []wire.ProduceRequestTopic{{
		TopicID: wire.UUID(t.ID), Partitions: []wire.ProduceRequestPartition{{PartitionIndex: index, Records: b}}}}}
	var resp wire.ProduceResponse
	if err := d.send(ctx, leader, 13, req, &resp); err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errDeadLetterResponse
	}

	switch p := resp.Topics[0].Partitions[0]; p.ErrorCode {
	case wire.CodeNone:
		return nil
	case wire.CodeMessageTooLarge, wire.CodeRecordListTooLarge, wire.CodeInvalidRecord:
		return fmt.Errorf("%w: %v: %s", share.ErrLetterRefused, p.ErrorCode, deref(p.ErrorMessage))
	default:
		return fmt.Errorf("partition %d: %v: %s", index, p.ErrorCode, deref(p.ErrorMessage))
	}
}

// checkOwnDeadLetterTopic refuses to make a share group's only topic its dead-letter topic, because no letter could ever
// be written. Only the group's coordinator knows its topics. If that does not respond, the setting passes, and the
// coordinator reports it later.
func checkOwnDeadLetterTopic(r *request, of topics.Resource, name string) error {
	const key = topics.DeadLetterTopic
	if of.Kind != topics.GroupResource || r.s.Topics.Topic(name) == nil || name == r.s.Store.Image().GroupSettings.Get(of.Name)[key] {
		return nil
	}
	if consumed := (DeadLetters{r.s}).topicsOf(r.ctx, of.Name); len(consumed) != 1 || consumed[0].Name != name {
		return nil
	}
	return fmt.Errorf("%w: %s=%s cannot work: the group consumes only that topic, so its dead letters would fail again without end",
		topics.ErrSetting, key, name)
}

// topicsOf returns all topics in which a share group has a position, whatever the client may describe, or none if they
// are unknown.
func (d DeadLetters) topicsOf(ctx context.Context, group string) []wire.DescribeShareGroupOffsetsResponseTopic {
	offsets := d.Topics.Topic(topics.OffsetsTopic)
	if offsets == nil {
		return nil
	}
	coordinator := d.metadata.leaderOf(offsets, int32(partition.ForKey(group, offsets.Partitions)))
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	req := &wire.DescribeShareGroupOffsetsRequest{Groups: []wire.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	var resp wire.DescribeShareGroupOffsetsResponse
	if d.send(ctx, coordinator, 0, req, &resp) != nil || len(resp.Groups) != 1 {
		return nil
	}
	return resp.Groups[0].Topics
}

// forwarder lets a handler send a request to its own Server. A direct call would put table in an initialization cycle.
type forwarder interface {
	Forwarded(ctx context.Context, client rpc.Caller, frame []byte) ([]byte, error)
}

// send has a broker, possibly this one, handle a request of this broker's own. It may arrive twice.
func (d DeadLetters) send(ctx context.Context, to int32, version int16, req, resp wire.Message) (err error) {
	ctx, cancel := context.WithTimeout(ctx, deadLetterTimeout)
	defer cancel()

	node := strconv.Itoa(int(d.NodeID))
	self := rpc.Caller{Principal: deadLetterPrincipal(node), Client: "streambus-dead-letters", Broker: node, Super: true}
	frame := wire.AppendRequestFrame(nil, wire.RequestHeader{Version: version, ClientID: self.Client, HasClientID: true}, req)
	frame = frame[wire.SizePrefixBytes:]

	if to == d.NodeID {
		frame, err = forwarder(d).Forwarded(ctx, self, frame)
	} else {
		frame, err = d.Cluster.Peers.ProxyIdempotent(ctx, to, self, frame)
	}
	if err != nil {
		return fmt.Errorf("broker %d: %w", to, err)
	}

	_, body, err := wire.DecodeResponseHeader(frame, req.Key(), version)
	if err != nil {
		return err
	}
	return wire.Decode(resp, version, body)
}

package api

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/wire"
)

func metadata(r *request) (listen.Pending, error) {
	var req wire.MetadataRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := new(wire.MetadataResponse)
	resp.Default()
	if r.version < 12 && slices.ContainsFunc(req.Topics, func(t wire.MetadataRequestTopic) bool { return t.TopicID != (wire.UUID{}) }) {
		refuseIDs(req.Topics, resp)
		return r.answer(resp), nil
	}
	req.Topics = distinct(req.Topics, askedTopic)
	if err := r.reserve(metadataBytes(r, &req)); err != nil {
		return nil, err
	}
	if leaders, known := r.s.layout.leadersOf(req.Topics); r.s.Cluster == nil || len(leaders) == 0 && known {
		describeAll(r, &req, resp)
		return r.answer(resp), nil
	}
	stand := make(chan struct{})
	go func() { // ends after moveTime; the answer waits for it
		defer close(stand)
		r.s.layout.awaitLeaders(r.ctx, req.Topics)
	}()
	ready := func() bool {
		select {
		case <-stand:
			return true
		default:
			return false
		}
	}
	return r.later(ready, func(context.Context) (wire.Message, error) {
		<-stand
		describeAll(r, &req, resp)
		if r.held > 0 { // for topics that were made; hold was called before
			r.session.mute(r.held)
			resp.ThrottleTimeMs = throttleMs(r.held)
		}
		return resp, context.Cause(r.ctx)
	}), nil
}

// metadataBytes estimates the memory for describing the existing topics that a request asks for.
func metadataBytes(r *request, req *wire.MetadataRequest) (n int) {
	add := func(t *topics.Topic) {
		if t != nil && r.sees(acl.Describe, acl.Topic, t.Name) {
			n += (1+t.Partitions)*partitionBytes + 2*len(t.Name)
		}
	}
	if req.AllTopics(r.version) {
		for _, t := range r.s.Topics.All() {
			add(t)
		}
	}
	for _, t := range req.Topics {
		if key := askedTopic(t); key.name != "" {
			add(r.s.layout.known(key.name))
		} else {
			add(r.s.Topics.ByID(meta.UUID(key.id)))
		}
	}
	return n
}

// describeAll tells of the brokers and of the topics that are asked for.
func describeAll(r *request, req *wire.MetadataRequest, resp *wire.MetadataResponse) {
	cluster := r.s.Store.Image().ClusterID.String()
	brokers := r.s.layout.brokers(r.id.Listener, false)
	resp.ClusterID, resp.ControllerID = &cluster, standIn(r.s.layout.controller(), r.s.layout.node, brokers)
	for _, n := range brokers {
		resp.Brokers = append(resp.Brokers, wire.MetadataResponseBroker{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = r.clusterOperations()
	}
	if req.AllTopics(r.version) {
		for _, t := range r.s.Topics.All() {
			if r.sees(acl.Describe, acl.Topic, t.Name) {
				resp.Topics = append(resp.Topics, r.s.layout.describe(t))
			}
		}
	} else {
		for _, t := range req.Topics {
			resp.Topics = append(resp.Topics, lookUp(r, t, req.AllowAutoTopicCreation))
		}
	}
	if req.IncludeTopicAuthorizedOperations { // of topics that do not exist, too: who may make one may do all with it
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.Name != nil && t.ErrorCode != wire.CodeTopicAuthorizationFailed {
				t.TopicAuthorizedOperations = r.operations(acl.Topic, *t.Name)
			}
		}
	}
}

// refuseIDs answers versions that have a place for a topic's ID and, in Kafka, no meaning for it.
func refuseIDs(asked []wire.MetadataRequestTopic, resp *wire.MetadataResponse) {
	none := ""
	for _, t := range asked {
		if t.Name == nil {
			t.Name = &none
		}
		resp.Topics = append(resp.Topics, missing(wire.MetadataResponseTopic{Name: t.Name, TopicID: t.TopicID}, wire.CodeInvalidRequest))
	}
}

// topicKey tells topics that are asked for apart.
type topicKey struct {
	name string
	id   wire.UUID
}

func askedTopic(t wire.MetadataRequestTopic) topicKey {
	if t.Name == nil || t.TopicID != (wire.UUID{}) {
		return topicKey{id: t.TopicID}
	}
	return topicKey{name: *t.Name}
}

// createTime is how long a client waits for a topic that is made on demand.
const createTime = 10 * time.Second

// lookUp finds one topic by name or id, and makes one asked for by name where that is allowed on both sides. Next to an id the name counts
// for nothing, as in Kafka: the Java consumer that subscribes by a regular expression asks for ids with names that are empty, not null.
func lookUp(r *request, in wire.MetadataRequestTopic, mayCreate bool) wire.MetadataResponseTopic {
	if in.Name == nil || in.TopicID != (wire.UUID{}) {
		t := r.s.Topics.ByID(meta.UUID(in.TopicID))
		switch {
		case t != nil && r.may(acl.Describe, acl.Topic, t.Name) != nil: // the ID is no secret, the name is
			return missing(wire.MetadataResponseTopic{TopicID: in.TopicID}, wire.CodeTopicAuthorizationFailed)
		case t != nil:
			return r.s.layout.describe(t)
		}
		return missing(wire.MetadataResponseTopic{TopicID: in.TopicID}, wire.CodeUnknownTopicID)
	}
	if denied := r.may(acl.Describe, acl.Topic, *in.Name); denied != nil {
		return missing(wire.MetadataResponseTopic{Name: in.Name}, r.s.codeOf(denied))
	}
	if t := r.s.layout.known(*in.Name); t != nil {
		return r.s.layout.describe(t)
	}
	spec := topics.Spec{Name: *in.Name}
	err := r.s.Topics.Check(&spec)
	if mayCreate && r.s.AutoCreate && !r.sees(acl.Create, acl.Cluster, acl.ClusterName) {
		if denied := r.may(acl.Create, acl.Topic, *in.Name); denied != nil {
			return missing(wire.MetadataResponseTopic{Name: in.Name}, r.s.codeOf(denied))
		}
	}
	if err == nil && (!mayCreate || !r.s.AutoCreate) || *in.Name == topics.OffsetsTopic || *in.Name == topics.TransactionsTopic {
		err = noTopic(*in.Name)
	}
	if err != nil {
		return missing(wire.MetadataResponseTopic{Name: in.Name}, r.s.codeOf(err))
	}
	_ = r.mutate(spec.Partitions, math.MaxInt16) // no version knows the refusal
	ctx, cancel := context.WithTimeout(r.ctx, createTime)
	defer cancel()
	t, err := r.s.Topics.Create(ctx, spec)
	if errors.Is(err, topics.ErrExists) { // another connection was faster
		if t = r.s.layout.known(*in.Name); t != nil {
			return r.s.layout.describe(t)
		}
	}
	if errors.Is(err, meta.ErrNotController) { // a client tries again after this one
		return missing(wire.MetadataResponseTopic{Name: in.Name}, wire.CodeLeaderNotAvailable)
	}
	if err != nil {
		r.s.Logger.Warn("cannot create a topic on demand", "topic", *in.Name, "err", err)
		return missing(wire.MetadataResponseTopic{Name: in.Name}, r.s.codeOf(err))
	}
	r.s.Logger.Info("topic created on demand", "topic", t.Name, "partitions", t.Partitions, "client", r.client)
	return r.s.layout.describe(t)
}

func missing(t wire.MetadataResponseTopic, code wire.ErrorCode) wire.MetadataResponseTopic {
	t.ErrorCode, t.TopicAuthorizedOperations = code, wire.NoAuthorizedOperations
	return t
}

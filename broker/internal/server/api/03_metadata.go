package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// errNoBrokers resets the connection while all brokers are fenced, as after a restart of the cluster. An empty list would make
// librdkafka forget every broker, and never connect again.
var errNoBrokers = fmt.Errorf("no broker serves clients yet: %w", listen.ErrReset)

// metadata describes the brokers and the requested topics, or all topics.
func metadata(r *request) (listen.Pending, error) {
	var req wire.MetadataRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.MetadataResponse)
	resp.Default()
	if r.version < 12 && slices.ContainsFunc(req.Topics, func(t wire.MetadataRequestTopic) bool { return t.TopicID != (wire.UUID{}) }) {
		refuseIDs(req.Topics, resp)
		return r.respond(resp), nil
	}

	req.Topics = distinct(req.Topics, topicKeyOf)
	if err := r.reserve(metadataBytes(r, &req)); err != nil {
		return nil, err
	}

	brokers := r.s.metadata.brokers(r.id.Listener, false)
	if len(brokers) == 0 && r.client != cliClientID {
		return nil, errNoBrokers
	}

	// The response is immediate if every named topic is known here, and no other broker leads a partition of one.
	if leaders, known := r.s.metadata.leadersOf(req.Topics); len(leaders) == 0 && known {
		describeAll(r, &req, brokers, resp)
		return r.respond(resp), nil
	}

	// Otherwise the broker first probes those leaders and catches up on the metadata. That avoids reporting a
	// failed leader, or missing a topic that was just created through another broker. The goroutine ends within
	// leaderWait, and the response waits for it.
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.s.metadata.awaitLeaders(r.ctx, req.Topics)
	}()

	ready := func() bool {
		select {
		case <-done:
			return true
		default:
			return false
		}
	}

	return r.respondLater(ready, func(context.Context) (wire.Message, error) {
		<-done
		if now := r.s.metadata.brokers(r.id.Listener, false); len(now) > 0 {
			brokers = now
		}
		describeAll(r, &req, brokers, resp)

		// Auto-creation may have exceeded the mutation quota. It ran after applyThrottle, so the client is throttled
		// here.
		if r.throttleTime > 0 {
			r.session.mute(r.throttleTime)
			resp.ThrottleTimeMs = throttleMs(r.throttleTime)
		}
		return resp, context.Cause(r.ctx)
	}), nil
}

// metadataBytes estimates the memory for describing the existing topics that a request asks for.
func metadataBytes(r *request, req *wire.MetadataRequest) (n int) {
	add := func(t *topics.Topic) {
		if t != nil && r.allowed(acl.Describe, acl.Topic, t.Name) {
			n += (1+t.Partitions)*partitionBytes + 2*len(t.Name)
		}
	}
	if req.AllTopics(r.version) {
		for _, t := range r.s.Topics.All() {
			add(t)
		}
	}
	for _, t := range req.Topics {
		if key := topicKeyOf(t); key.name != "" {
			add(r.s.metadata.latestTopic(key.name))
		} else {
			add(r.s.Topics.ByID(meta.UUID(key.id)))
		}
	}
	return n
}

// describeAll describes the brokers and the requested topics.
func describeAll(r *request, req *wire.MetadataRequest, brokers []node, resp *wire.MetadataResponse) {
	cluster := r.s.Store.Image().ClusterID.String()
	resp.ClusterID, resp.ControllerID = &cluster, advertisedController(r.s.metadata.controller(), r.s.metadata.node, brokers)
	for _, n := range brokers {
		resp.Brokers = append(resp.Brokers, wire.MetadataResponseBroker{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = r.clusterOperations()
	}

	if req.AllTopics(r.version) {
		hidden := func(t *topics.Topic) bool { return !r.allowed(acl.Describe, acl.Topic, t.Name) }
		visible := slices.DeleteFunc(slices.Clone(r.s.Topics.All()), hidden)
		resp.Topics = slices.Grow(resp.Topics, len(visible))
		for _, t := range visible {
			resp.Topics = append(resp.Topics, r.s.metadata.describe(t))
		}
	} else {
		for _, t := range req.Topics {
			resp.Topics = append(resp.Topics, describeRequestedTopic(r, t, req.AllowAutoTopicCreation))
		}
	}

	// A missing topic gets its authorized operations too, because the client may be about to create it.
	if req.IncludeTopicAuthorizedOperations {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.Name != nil && t.ErrorCode != wire.CodeTopicAuthorizationFailed {
				t.TopicAuthorizedOperations = r.operations(acl.Topic, *t.Name)
			}
		}
	}
}

// refuseIDs rejects topic IDs in the versions that have the field but, as in Kafka, do not support it.
func refuseIDs(requested []wire.MetadataRequestTopic, resp *wire.MetadataResponse) {
	none := ""
	for _, t := range requested {
		if t.Name == nil {
			t.Name = &none
		}
		resp.Topics = append(resp.Topics,
			topicWithError(wire.MetadataResponseTopic{Name: t.Name, TopicID: t.TopicID}, wire.CodeInvalidRequest))
	}
}

// topicKey identifies a requested topic.
type topicKey struct {
	name string
	id   wire.UUID
}

func topicKeyOf(t wire.MetadataRequestTopic) topicKey {
	if t.Name == nil || t.TopicID != (wire.UUID{}) {
		return topicKey{id: t.TopicID}
	}
	return topicKey{name: *t.Name}
}

// autoCreateTimeout is how long a client waits for topic auto-creation.
const autoCreateTimeout = 10 * time.Second

// describeRequestedTopic finds a topic by name or ID, and auto-creates it by name if both client and broker allow that.
// An ID takes precedence over a name, as in Kafka: a Java consumer with a regex subscription sends IDs with empty,
// non-null names.
func describeRequestedTopic(r *request, in wire.MetadataRequestTopic, mayCreate bool) wire.MetadataResponseTopic {
	if in.Name == nil || in.TopicID != (wire.UUID{}) {
		t := r.s.Topics.ByID(meta.UUID(in.TopicID))
		switch {
		case t != nil && r.authorize(acl.Describe, acl.Topic, t.Name) != nil:
			// The client already knows the ID, so the response hides only the name.
			return topicWithError(wire.MetadataResponseTopic{TopicID: in.TopicID}, wire.CodeTopicAuthorizationFailed)
		case t != nil:
			return r.s.metadata.describe(t)
		}
		return topicWithError(wire.MetadataResponseTopic{TopicID: in.TopicID}, wire.CodeUnknownTopicID)
	}

	if denied := r.authorize(acl.Describe, acl.Topic, *in.Name); denied != nil {
		return topicWithError(wire.MetadataResponseTopic{Name: in.Name}, r.s.codeOf(denied))
	}
	if t := r.s.metadata.latestTopic(*in.Name); t != nil {
		return r.s.metadata.describe(t)
	}

	// The topic does not exist. Auto-creation requires Create on the cluster or on the topic.
	spec := topics.Spec{Name: *in.Name, Holder: r.holder}
	err := r.s.Topics.Check(&spec)
	if mayCreate && r.s.AutoCreate && !r.allowed(acl.Create, acl.Cluster, acl.ClusterName) {
		if denied := r.authorize(acl.Create, acl.Topic, *in.Name); denied != nil {
			return topicWithError(wire.MetadataResponseTopic{Name: in.Name}, r.s.codeOf(denied))
		}
	}

	// An internal topic is created on demand too, because monitoring tools ask for it before any client has looked for
	// its coordinator.
	internal := topics.Internal(*in.Name)
	if (err == nil || internal) && (!mayCreate || !r.s.AutoCreate) {
		err = noTopic(*in.Name)
	} else if internal {
		t, err := lazyInternalTopic(r, *in.Name)()
		if err != nil {
			return topicWithError(wire.MetadataResponseTopic{Name: in.Name}, wire.CodeLeaderNotAvailable)
		}
		return r.s.metadata.describe(t)
	}
	if err == nil && r.s.mirrorRebuilds(*in.Name) {
		err = noTopic(*in.Name)
	}

	if err != nil {
		return topicWithError(wire.MetadataResponseTopic{Name: in.Name}, r.s.codeOf(err))
	}

	// No Metadata version has THROTTLING_QUOTA_EXCEEDED, so a client over its quota is throttled but never refused.
	_ = r.chargeMutations(spec.Partitions, math.MaxInt16)
	ctx, cancel := context.WithTimeout(r.ctx, autoCreateTimeout)
	defer cancel()
	t, err := r.s.Topics.Create(ctx, spec)
	// Another request may have created the topic meanwhile.
	if errors.Is(err, topics.ErrExists) {
		if t := r.s.metadata.latestTopic(*in.Name); t != nil {
			return r.s.metadata.describe(t)
		}
	}
	// Without a controller the client gets a code that it retries.
	if errors.Is(err, meta.ErrNotController) {
		return topicWithError(wire.MetadataResponseTopic{Name: in.Name}, wire.CodeLeaderNotAvailable)
	}

	if err != nil {
		r.s.Logger.Warn("cannot auto-create topic", "topic", *in.Name, "err", err)
		return topicWithError(wire.MetadataResponseTopic{Name: in.Name}, r.s.codeOf(err))
	}
	r.s.Logger.Info("topic auto-created", "topic", t.Name, "partitions", t.Partitions, "client", r.client)
	return r.s.metadata.describe(t)
}

// topicWithError returns t as the entry of a topic that has an error.
func topicWithError(t wire.MetadataResponseTopic, code wire.ErrorCode) wire.MetadataResponseTopic {
	t.ErrorCode, t.TopicAuthorizedOperations = code, wire.NoAuthorizedOperations
	return t
}

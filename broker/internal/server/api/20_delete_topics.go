package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var (
	errNameOrID         = errors.New("exactly one of topic name and topic ID must be set")
	errDeletionDisabled = errors.New("topic deletion is disabled; `streambus config set --all-brokers delete.topic.enable=true` enables it")
)

// OnlyIfMirror makes a deletion conditional. A client sends it, followed by a number, as the name beside a topic ID.
// The broker then deletes the topic only if it is a mirror topic with that many cutovers. No topic can have such a
// name. Kafka and earlier releases refuse a name beside an ID, so no broker ignores the condition.
const OnlyIfMirror = "mirror.cutovers="

// mirrorCondition parses a name that begins with OnlyIfMirror.
func mirrorCondition(name string) (cutovers int64, ok bool) {
	number, ok := strings.CutPrefix(name, OnlyIfMirror)
	cutovers, err := strconv.ParseInt(number, 10, 64)
	return cutovers, ok && err == nil
}

// refusesDeletion reports whether the request deletes topics and this broker's settings forbid that. The broker then
// does not forward it, since the controller may have other settings, or a release that ignores this one.
func refusesDeletion(r *request) bool {
	return r.key == wire.KeyDeleteTopics && !r.s.Topics.Live().View().Bool(topics.DeleteEnable)
}

// deleteTopics deletes each topic independently. A request identifies a topic by name or by ID.
func deleteTopics(r *request) (listen.Pending, error) {
	var req wire.DeleteTopicsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	requested := req.Topics
	for _, name := range req.TopicNames {
		requested = append(requested, wire.DeleteTopicsRequestTopic{Name: &name})
	}
	if refusesDeletion(r) {
		return r.respond(deletionDisabled(r, requested)), nil
	}

	times := map[topicKey]int{}
	for _, in := range requested {
		times[deleteKeyOf(in)]++
	}

	resp := new(wire.DeleteTopicsResponse)
	for _, in := range distinct(requested, deleteKeyOf) {
		key := deleteKeyOf(in)
		remove := r.s.Topics.Delete
		if cutovers, ok := mirrorCondition(key.name); ok && key.id != (wire.UUID{}) {
			in.Name = nil
			remove = func(ctx context.Context, id meta.UUID) error { return r.s.Topics.DeleteMirror(ctx, id, cutovers) }
		}
		t, err := findToDelete(r.s, in)
		out := wire.DeleteTopicsResponseTopic{Name: in.Name, TopicID: in.TopicID}
		denied := authorizeDelete(r, in, t)

		// A topic that the request identifies twice, in whichever way, is not deleted. Each refusal clears t.
		switch {
		case times[key] > 1:
			t, err = nil, errTopicTwice
		case denied != nil:
			if t != nil && in.Name == nil && r.allowed(acl.Describe, acl.Topic, t.Name) {
				out.Name = &t.Name
			}
			t, err = nil, denied
		case t != nil && in.Name != nil && times[topicKey{id: wire.UUID(t.ID)}] > 0:
			// The request also has the topic's ID, and that entry reports the error.
			continue
		case t != nil && in.Name == nil && times[topicKey{name: t.Name}] > 0:
			out.Name = &t.Name
			t, err = nil, errTopicTwice
		}

		if t != nil {
			out.Name, out.TopicID = &t.Name, wire.UUID(t.ID)
			// DeleteTopics has THROTTLING_QUOTA_EXCEEDED from version 5.
			err = r.chargeMutations(t.Partitions, 5)
			if err == nil {
				err = remove(r.ctx, t.ID)
			}
		}
		if err == nil {
			r.auditChange("topic deleted", "topic", t.Name)
		}

		out.ErrorCode, out.ErrorMessage = r.s.codeOf(err), message(err)
		resp.Topics = append(resp.Topics, out)
	}
	return r.respond(resp), nil
}

// deletionDisabled refuses all requested topics. As in Kafka this precedes authorization, and it reveals nothing.
func deletionDisabled(r *request, requested []wire.DeleteTopicsRequestTopic) *wire.DeleteTopicsResponse {
	code := wire.CodeTopicDeletionDisabled
	if r.version < 3 { // these clients do not know that code
		code = wire.CodeInvalidRequest
	}
	resp, why := new(wire.DeleteTopicsResponse), message(errDeletionDisabled)
	for _, in := range distinct(requested, deleteKeyOf) {
		resp.Topics = append(resp.Topics, wire.DeleteTopicsResponseTopic{Name: in.Name, TopicID: in.TopicID, ErrorCode: code, ErrorMessage: why})
	}
	return resp
}

// authorizeDelete authorizes deleting the requested topic t, which may be nil. A client with Describe permission may
// learn that it does not exist.
func authorizeDelete(r *request, in wire.DeleteTopicsRequestTopic, t *topics.Topic) error {
	byID := in.TopicID != wire.UUID{}
	switch {
	case byID && (in.Name != nil || t == nil), in.Name == nil && !byID, r.allowed(acl.Delete, acl.Cluster, acl.ClusterName):
		// A malformed entry or an unknown ID reveals nothing, and findToDelete rejects it. Delete on the cluster covers
		// every topic.
		return nil
	case byID:
		return r.authorize(acl.Delete, acl.Topic, t.Name)
	case r.authorize(acl.Describe, acl.Topic, *in.Name) != nil:
		return errTopicDenied
	case t == nil:
		return nil
	}
	return r.authorize(acl.Delete, acl.Topic, *in.Name)
}

// deleteKeyOf returns the key by which repeated entries of a request are recognized.
func deleteKeyOf(in wire.DeleteTopicsRequestTopic) topicKey {
	if in.Name == nil {
		return topicKey{id: in.TopicID}
	}
	return topicKey{name: *in.Name, id: in.TopicID}
}

// findToDelete resolves the requested topic, or explains why it cannot be deleted.
func findToDelete(s *Server, in wire.DeleteTopicsRequestTopic) (*topics.Topic, error) {
	byID := in.TopicID != wire.UUID{}
	switch {
	case in.Name != nil && byID, in.Name == nil && !byID:
		return nil, errNameOrID
	case byID:
		if t := s.Topics.ByID(meta.UUID(in.TopicID)); t != nil && t.Managed {
			return nil, topics.ErrManaged
		} else if t != nil && !t.Internal {
			return t, nil
		}
		return nil, fmt.Errorf("%w: %v", errTopicID, meta.UUID(in.TopicID))
	}
	t := s.Topics.Topic(*in.Name)
	switch {
	case t == nil:
		return nil, noTopic(*in.Name)
	case t.Internal:
		return nil, fmt.Errorf("%w: %s", topics.ErrInternal, t.Name)
	case t.Managed:
		return nil, topics.ErrManaged
	}
	return t, nil
}

func retryDeleteTopics(request, response wire.Message) mergeFunc {
	req, partial := request.(*wire.DeleteTopicsRequest), response.(*wire.DeleteTopicsResponse)
	topics := func(m *wire.DeleteTopicsResponse) []wire.DeleteTopicsResponseTopic { return m.Topics }
	code := func(p wire.DeleteTopicsResponseTopic) wire.ErrorCode { return p.ErrorCode }
	if len(req.TopicNames) > 0 {
		return retryItems(&req.TopicNames, partial, topics, code)
	}
	return retryItems(&req.Topics, partial, topics, code)
}

func markDeleteTopics(resp wire.Message) {
	m := resp.(*wire.DeleteTopicsResponse)
	for i := range m.Topics {
		replaceAmbiguous(&m.Topics[i].ErrorCode, &m.Topics[i].ErrorMessage, wire.CodeUnknownTopicOrPartition, wire.CodeUnknownTopicID)
	}
}

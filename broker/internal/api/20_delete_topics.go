package api

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/wire"
)

var errNameOrID = errors.New("a topic is deleted by its name or by its ID: one of them, not both")

func deleteTopics(r *request) (listen.Pending, error) {
	var req wire.DeleteTopicsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	asked := req.Topics
	for _, name := range req.TopicNames {
		asked = append(asked, wire.DeleteTopicsRequestTopic{Name: &name})
	}
	times := map[topicKey]int{}
	for _, in := range asked {
		times[toDelete(in)]++
	}
	resp := new(wire.DeleteTopicsResponse)
	for _, in := range distinct(asked, toDelete) {
		t, err := findToDelete(r.s, in)
		out := wire.DeleteTopicsResponseTopic{Name: in.Name, TopicID: in.TopicID}
		denied := mayDelete(r, in, t)
		switch {
		case times[toDelete(in)] > 1: // none of them is deleted
			t, err = nil, errTopicTwice
		case denied != nil:
			if t != nil && in.Name == nil && r.sees(acl.Describe, acl.Topic, t.Name) {
				out.Name = &t.Name
			}
			t, err = nil, denied
		case t != nil && in.Name != nil && times[topicKey{id: wire.UUID(t.ID)}] > 0:
			continue // answered by its ID
		case t != nil && in.Name == nil && times[topicKey{name: t.Name}] > 0:
			out.Name, t, err = &t.Name, nil, errTopicTwice
		}
		if t != nil {
			out.Name, out.TopicID = &t.Name, wire.UUID(t.ID)
			if err = r.mutate(t.Partitions, 5); err == nil {
				err = r.s.Topics.Delete(r.ctx, t.ID)
			}
		}
		if err == nil {
			r.changed("topic deleted", "topic", t.Name)
		}
		out.ErrorCode, out.ErrorMessage = r.s.codeOf(err), message(err)
		resp.Topics = append(resp.Topics, out)
	}
	return r.answer(resp), nil
}

// mayDelete says whether the client may delete what it names, if t is that. Who may describe a topic is told that there is none.
func mayDelete(r *request, in wire.DeleteTopicsRequestTopic, t *topics.Topic) error {
	byID := in.TopicID != wire.UUID{}
	switch {
	case byID && (in.Name != nil || t == nil), in.Name == nil && !byID, r.sees(acl.Delete, acl.Cluster, acl.ClusterName):
		return nil
	case byID:
		return r.may(acl.Delete, acl.Topic, t.Name)
	case r.may(acl.Describe, acl.Topic, *in.Name) != nil:
		return errTopicDenied
	case t == nil:
		return nil
	}
	return r.may(acl.Delete, acl.Topic, *in.Name)
}

func toDelete(in wire.DeleteTopicsRequestTopic) topicKey {
	if in.Name == nil {
		return topicKey{id: in.TopicID}
	}
	return topicKey{name: *in.Name, id: in.TopicID}
}

// findToDelete finds the topic meant, or says why there is none to delete.
func findToDelete(s *Server, in wire.DeleteTopicsRequestTopic) (*topics.Topic, error) {
	byID := in.TopicID != wire.UUID{}
	switch {
	case in.Name != nil && byID, in.Name == nil && !byID:
		return nil, errNameOrID
	case byID:
		if t := s.Topics.ByID(meta.UUID(in.TopicID)); t != nil && !t.Internal {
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
	}
	return t, nil
}

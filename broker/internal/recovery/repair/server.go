package repair

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
)

// Server handles the calls of other brokers' repairs.
type Server struct {
	topics    *topics.Manager
	verifying chan struct{} // one verification at a time, because each reads a whole log
}

// NewServer returns the Server of a broker's replicas.
func NewServer(t *topics.Manager) *Server {
	return &Server{topics: t, verifying: make(chan struct{}, 1)}
}

// Handle handles rpc.CallFetchRange and rpc.CallInspectReplica. A nil Server has no replicas. Errors: a malformed request.
func (s *Server) Handle(ctx context.Context, call int8, body []byte) ([]byte, error) {
	if call == rpc.CallFetchRange {
		var r rpc.FetchRange
		if err := rpc.Decode(body, &r); err != nil {
			return nil, err
		}
		if log := s.log(decisions.Partition{Topic: r.Topic, Index: r.Index}); log != nil {
			return log.Salvage(r.From, r.End, fetchBytes), nil
		}
		return nil, nil
	}
	var r rpc.InspectReplica
	if err := rpc.Decode(body, &r); err != nil {
		return nil, err
	}
	at := decisions.Partition{Topic: r.Topic, Index: r.Index}
	return rpc.Encode(s.inspect(ctx, at, r.Verify)), nil
}

// log returns the log of an open replica, or nil.
func (s *Server) log(at decisions.Partition) *engine.Log {
	if s != nil {
		if _, p := local(s.topics, at); p != nil {
			return p.Log()
		}
	}
	return nil
}

func (s *Server) inspect(ctx context.Context, at decisions.Partition, verify bool) (r rpc.ReplicaReport) {
	log := s.log(at)
	if log == nil || len(log.Corruptions()) > 0 {
		return r
	}
	r = rpc.ReplicaReport{Intact: true, End: log.FlushedEnd()}
	if !verify {
		return r
	}
	select {
	case s.verifying <- struct{}{}:
		defer func() { <-s.verifying }()
	case <-ctx.Done():
		return r
	}
	found, err := log.Verify(func(int) error { return ctx.Err() })
	r.Intact, r.Verified = len(found) == 0, err == nil && s.log(at) == log // a closed log has nothing to verify
	return r
}

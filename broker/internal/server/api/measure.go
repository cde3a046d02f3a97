package api

import (
	"context"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// measured wraps a handler's Pending to record the request's latency. Error codes are counted by Requests.Response,
// where the response is encoded.
type measured struct {
	listen.Pending
	s     *Server
	key   wire.Key
	begin time.Time
	order *requestOrder // counts the response as unsent; may be nil
	lease *memory.Lease // nil: none
}

var measureds = sync.Pool{New: func() any { return new(measured) }}

// measure records the end of a request, now or when its Pending finishes. An undecodable request has the key -1.
func (s *Server) measure(k wire.Key, begin time.Time, p listen.Pending, err error) (listen.Pending, error) {
	switch {
	case err != nil:
		s.Requests.Malformed.Add(1)
		s.Requests.End(k, time.Since(begin))
		return nil, err
	case p == nil:
		s.Requests.End(k, time.Since(begin))
		return nil, nil
	}
	m := measureds.Get().(*measured)
	m.Pending = p
	m.s = s
	m.key = k
	m.begin = begin
	return m, nil
}

// Inline implements listen.Inliner.
func (m *measured) Inline() bool {
	in, ok := m.Pending.(listen.Inliner)
	return ok && in.Inline()
}

// Finish implements listen.Pending.
func (m *measured) Finish(ctx context.Context, o *listen.Out) error {
	defer m.end()
	if m.lease != nil {
		o.Hold(m.lease)
	}
	err := m.Pending.Finish(ctx, o)
	if err != nil {
		m.s.Requests.Unanswered.Add(1)
	}
	return err
}

func (m *measured) end() {
	took := time.Since(m.begin)
	m.s.Requests.End(m.key, took)
	if _, follower := m.Pending.(*replicaFetch); follower {
		m.s.Requests.Followers.Time.Observe(took)
	}
	if m.order != nil {
		m.order.finished(&m.order.unsent)
	}
	*m = measured{}
	measureds.Put(m)
}

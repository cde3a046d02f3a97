package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// An isolated broker (lifecycle.Isolation) may have been replaced as the leader without knowing it. Its own metadata
// would send clients back to it, so it makes them ask another broker.

// errRedirected resets a connection. Clients react to that by asking another broker; after an error response they would
// ask this one again.
var errRedirected = fmt.Errorf("this broker is isolated, and its metadata may be stale: %w", listen.ErrReset)

// cliClientID is the client.id of the streambus commands, with which an operator examines an isolated broker.
const cliClientID = "streambus-cli"

// redirects reports whether a request must go to another broker.
func (s *Server) redirects(key wire.Key, clientID string) bool {
	return (key == wire.KeyMetadata || key == wire.KeyFindCoordinator) && clientID != cliClientID &&
		s.Cluster.Isolation().Redirects(time.Now())
}

// checkWritable fails if another broker may lead the partition by now. Errors: partition.ErrDeposed.
func (s *Server) checkWritable(p *partition.Partition) error {
	if i := s.Cluster.Isolation(); i != nil && i.Covers(p.Role().ISR) {
		return partition.ErrDeposed
	}
	return nil
}

// checkTailable is for a consumer that has read all committed records. It fails while newer ones may be on another
// broker, and clients are being redirected. Errors: partition.ErrDeposed.
func (s *Server) checkTailable(p *partition.Partition) error {
	if i := s.Cluster.Isolation(); i != nil && i.Redirects(time.Now()) && i.Covers(p.Role().ISR) {
		return partition.ErrDeposed
	}
	return nil
}

// checkCurrent is for a response that says where the log ends. It fails while another replica may lead the partition,
// even one outside the ISR, and have more records. Errors: partition.ErrDeposed.
func (s *Server) checkCurrent(p *partition.Partition) error {
	if i := s.Cluster.Isolation(); i != nil && i.Covers(p.Role().Replicas) {
		return partition.ErrDeposed
	}
	return nil
}

// A consumer that is told that its position does not exist resets it, and repeats or skips records. A broker may be
// deposed long before it counts as isolated, so before such a response it asks the controller and the ISR.

// leadership is a partition whose leader this broker believes itself to be.
type leadership struct {
	topic *topics.Topic
	index int32
	role  *partition.Role
}

// confirmLeaderships reports whether neither the controller nor an ISR member knows of a newer leader epoch of any of
// the partitions. It reports false if one of them does not respond before ctx ends.
func (l *metadataView) confirmLeaderships(ctx context.Context, all ...leadership) bool {
	var inSync []int32
	replicated := false
	for _, x := range all {
		inSync = append(inSync, x.role.ISR...)
		replicated = replicated || len(x.role.Replicas) > 1
	}
	if !replicated {
		return true
	}

	slices.Sort(inSync)
	l.CatchUp(ctx)
	return l.CaughtUpWith(ctx, slices.Compact(inSync)) && !slices.ContainsFunc(all, func(x leadership) bool {
		at, known := l.replicas(x.topic, x.index)
		return !known || at.Epoch != x.role.Epoch
	})
}

// confirmLeader is checkCurrent and confirmLeaderships for one partition. Errors: partition.ErrDeposed.
func (s *Server) confirmLeader(ctx context.Context, t *topics.Topic, index int32, p *partition.Partition) error {
	if role := p.Role(); s.checkCurrent(p) != nil || !role.Leads() || !s.metadata.confirmLeaderships(ctx, leadership{t, index, role}) {
		return partition.ErrDeposed
	}
	return nil
}

package api

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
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

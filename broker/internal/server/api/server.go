package api

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/problem"
	members "github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/coordination/txn/remote"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/wire"
)

// Options configure a Server. Fields are required unless noted.
type Options struct {
	NodeID            int32
	Endpoints         map[string]Endpoint // advertised addresses, by listener
	AutoCreate        bool
	Limits            Limits
	Memory            *memory.Pool      // for decoded requests and their responses; nil: unbounded
	State             *memory.State     // admits new producers; nil: unbounded
	Refusals          *problem.Refusals // may be nil
	Store             *meta.Store
	Topics            *topics.Manager
	Tier              *tier.Reader             // nil without tiered storage
	Problems          func() []problem.Problem // of this broker; may be nil
	Autopilot         func() problem.Autopilot // may be nil
	Bucket            Bucket                   // nil without tiered storage
	Verifier          Verifier                 // nil on a standalone broker
	Groups            *coordinators.Directory[*group.Coordinator]
	Txns              Txns
	Shares            *share.Manager
	Schemas           Schemas
	Quotas            *quota.Manager // nil: no quotas
	Security          Security
	Disk              Disk
	Cluster           *members.Cluster  // nil on a standalone broker
	FetchFromFollower bool              // consumers may fetch from a replica in their rack (KIP-392)
	PeerListener      string            // the inter-broker listener; empty if there is none
	Quorum            func() Quorum     // the metadata log's state, on a standalone broker
	Levels            map[string]int16  // feature levels that are fixed until restart; other features follow the metadata
	Requests          *metrics.Requests // optional
	Console           *Console          // nil: nothing is recorded for the console
	Clock             clock.Clock       // nil: the system's
	Logger            *slog.Logger
	Draining          <-chan struct{} // closed at shutdown, which ends long polls
}

// Limits bound responses, the fetch session cache and forwarding.
type Limits struct {
	FetchBytes     int   // in one Fetch response
	FetchSessions  int   // 0 disables sessions
	PagePartitions int   // in one DescribeTopicPartitions response
	ForwardBytes   int64 // of requests in flight to the controller
}

// Txns holds what transactional requests need.
type Txns struct {
	Local *coordinators.Directory[*txn.Coordinator] // this broker's coordinators
	Any   *remote.Coordinators                      // verifies appends with any broker's coordinator
	// Markers writes markers to the partitions that this broker leads.
	Markers   txn.Sink
	OffsetsOf func(ctx context.Context, group string) (txn.TopicPartition, error) // a group's partition of __consumer_offsets
}

// Security configures authentication, authorization and auditing.
type Security struct {
	SASL                map[string]*SASLConfig // by listener; other listeners have no SASL
	Authorizer          *Authorizer            // nil: authorization is off
	ForwardedAuthorizer *Authorizer            // if Authorizer is nil, for requests forwarded by brokers that do enforce ACLs
	Groups              bool                   // a listener reads groups from tokens
	Audit               *audit.Log             // nil: use Logger
}

// Server handles requests. It holds the state that connections share: fetch sessions, authentication failures, users'
// connections, and the budgets for forwarding and listings.
type Server struct {
	Options
	// WebURL is the address of the web listener, once it has taken a free port instead of a configured one.
	WebURL atomic.Pointer[string]
	// ranges is the advertised versions. Handlers cannot refer to table, because that would be an initialization cycle.
	ranges           []wire.Range
	metadata         metadataView
	admin            clusterAdmin
	sessions         *fetchSessions
	lastIdentity     atomic.Pointer[Identity] // see initialIdentity
	started          time.Time                // the origin for monotonic times
	failures         *authFailures
	newProducers     newProducers
	userConns        *userConns
	forwards         *memory.Budget             // bytes of requests in flight to the controller
	listings         map[wire.Key]chan struct{} // slots for listing the broker's state
	waitingBytes     atomic.Int64               // bytes of requests that wait for response memory
	evictionLogged   loglimit.Interval
	preemptionLogged loglimit.Interval
	// pendingProduces is not a package variable, because its objects hold a channel and a timer, which must not leave a
	// test's synctest bubble.
	pendingProduces sync.Pool
}

// New returns a Server.
func New(o Options) *Server {
	if o.Requests == nil {
		o.Requests = &metrics.Requests{}
	}
	if o.Security.Audit == nil {
		o.Security.Audit = audit.New(o.Logger, false)
	}
	o.Clock = clock.OrSystem(o.Clock)
	if o.Quotas == nil {
		o.Quotas = quota.New(quota.Windows{})
	}

	sessions := newFetchSessions(o.Limits.FetchSessions)
	sessions.logger = o.Logger
	if o.Memory != nil {
		sessions.maxParts = min(sessions.maxParts, int(o.Memory.Largest()/elementBytes))
	}

	s := &Server{
		Options: o, ranges: Served(),
		metadata: metadataView{node: o.NodeID, store: o.Store, topics: o.Topics},
		sessions: sessions, started: time.Now(), listings: newListings(),
		failures:  &authFailures{logger: o.Logger, console: o.Console},
		userConns: &userConns{store: o.Store, byUser: map[string]map[*session]struct{}{}},
		forwards:  memory.NewBudget(o.Limits.ForwardBytes),
	}
	s.pendingProduces.New = func() any { return &pendingProduce{done: make(chan struct{}, 1)} }

	if c := o.Cluster; c != nil {
		m := member{c.Controller, c.Detector, c, &s.metadata}
		s.admin, s.metadata.clusterState = m, m
	} else {
		alone := standalone{&s.metadata, o.Endpoints, o.Quorum}
		s.admin, s.metadata.clusterState = alone, alone
	}
	return s
}

// Follow closes the connections of deleted users. Pass it to meta.Store.Watch.
func (s *Server) Follow(i *meta.Image) { s.userConns.follow(i) }

// Endpoint is an advertised address.
type Endpoint struct {
	Host string
	Port int32
}

func (e Endpoint) String() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// Session returns the listen.Session of a new connection.
func (s *Server) Session(peer listen.Peer) listen.Session {
	c := &session{s: s, order: requestOrder{ready: peer.Ready}, work: peer.Work}
	if s.Memory != nil {
		c.account = s.Memory.Account(func(bytes int64) { s.evict(peer, bytes) })
	}
	if s.Console != nil {
		c.tracked = new(tracked)
	}
	if l := s.Security.SASL[peer.Listener]; l != nil {
		c.sasl = &saslState{SASLConfig: l, disconnect: peer.Close, started: time.Now()}
	}

	// Brokers on a plaintext listener are super users without having authenticated, so there is nothing to audit for
	// them.
	c.setIdentity(s.initialIdentity(peer))
	if c.caller.id.Super && c.caller.id.Mechanism != "" {
		s.Security.Audit.Authenticated(c.caller.actor())
	}
	return c
}

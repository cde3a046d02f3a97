package api

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/audit"
	members "github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/metrics"
	"github.com/streambus/streambus/broker/internal/quota"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/broker/internal/txn/remote"
	"github.com/streambus/streambus/wire"
)

// Options configure a Server. All are required, but where it says otherwise.
type Options struct {
	NodeID     int32
	Endpoints  map[string]Endpoint // that clients are told, by the listener that they came by
	AutoCreate bool
	Limits     Limits
	Memory     *memory.Pool // for decoded requests and their responses; nil: unbounded
	Store      *meta.Store
	Topics     *topics.Registry
	Groups     *coordinators.Directory[*group.Coordinator]
	Txns       Txns
	Quotas     *quota.Manager // of clients; nil: nobody is held up
	Security   Security
	Disk       Disk
	Cluster    *members.Cluster  // the other brokers; nil: there are none
	Nearest    bool              // consumers read from a replica in their rack (KIP-392)
	Brokers    string            // the listener that is for other brokers; "": none
	Quorum     func() Quorum     // of the metadata
	Levels     map[string]int16  // of features that packages have begun with and keep until the next start; others follow the metadata
	Requests   *metrics.Requests // counts; nil: nobody looks at it
	Now        func() time.Time  // the wall clock, by which records are stamped and refused; nil: time.Now
	Logger     *slog.Logger
	Draining   <-chan struct{} // closed when the broker goes down: long polls end
}

// Limits bound what one response holds, what is remembered of clients, and what other brokers are asked for them.
type Limits struct {
	FetchBytes     int   // in one Fetch response
	FetchSessions  int   // at a time; 0: none are made
	PagePartitions int   // in one DescribeTopicPartitions response
	ForwardBytes   int64 // of clients' requests on their way to the controller
}

// Txns are the coordinators of transactions, and what else transactions need.
type Txns struct {
	Here      *coordinators.Directory[*txn.Coordinator]                           // those of this broker
	Afar      *remote.Coordinators                                                // asks them, wherever they are; nil: all are here
	Markers   txn.Sink                                                            // writes where this broker leads
	OffsetsOf func(ctx context.Context, group string) (txn.TopicPartition, error) // where a group's offsets lie
}

// Security says who clients are and what they may do, and writes it down.
type Security struct {
	Logins map[string]*Login // by listener; at one that is not here nobody logs in
	Rules  *Rules            // who may do what; nil: everybody may do everything
	Afar   *Rules            // in the place of Rules, if that is nil, for clients of brokers where rules count
	Audit  *audit.Log        // nil: in Logger
}

// Server answers requests. It has no state of its own.
type Server struct {
	Options
	ranges         []wire.Range // what is advertised; a field, because the table names its handlers, which name the table otherwise
	layout         layout
	sessions       *fetchSessions
	last           atomic.Pointer[Identity] // of a client that has not shown who it is
	began          time.Time                // what times are counted from that the wall clock must not move
	failures       *failures
	present        *present
	forwards       *memory.Budget             // of clients' requests on their way to the controller
	listings       map[wire.Key]chan struct{} // turns to list the broker's state
	waitingBytes   atomic.Int64               // of requests that wait for response memory
	evictionLogged atomic.Int64               // in seconds since 1970
}

// New makes a Server.
func New(o Options) *Server {
	if o.Requests == nil {
		o.Requests = &metrics.Requests{}
	}
	if o.Security.Audit == nil {
		o.Security.Audit = audit.New(o.Logger, false)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Quotas == nil {
		o.Quotas = quota.New(quota.Windows{})
	}
	sessions := newFetchSessions(o.Limits.FetchSessions)
	if o.Memory != nil {
		sessions.parts = min(sessions.parts, int(o.Memory.Largest()/elementBytes))
	}
	return &Server{
		Options: o, ranges: Served(),
		layout:   layout{node: o.NodeID, endpoints: o.Endpoints, store: o.Store, topics: o.Topics, cluster: o.Cluster},
		sessions: sessions, began: time.Now(), listings: newListings(),
		failures: &failures{logger: o.Logger}, present: &present{store: o.Store, byUser: map[string]map[*session]struct{}{}},
		forwards: memory.NewBudget(o.Limits.ForwardBytes),
	}
}

// Follow has the Server know the users that there are.
func (s *Server) Follow(i *meta.Image) { s.present.follow(i) }

// Endpoint is an address that clients are told.
type Endpoint struct {
	Host string
	Port int32
}

func (e Endpoint) String() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// Session gives the listen.Session of a new connection.
func (s *Server) Session(peer listen.Peer) listen.Session {
	c := &session{s: s, order: order{ready: peer.Ready}}
	if s.Memory != nil {
		c.account = s.Memory.Account(func(bytes int64) { s.evict(peer, bytes) })
	}
	if l := s.Security.Logins[peer.Listener]; l != nil {
		c.entry = &entry{Login: l, hangUp: peer.Close, began: time.Now()}
	}
	c.become(s.stranger(peer))
	if c.who.id.Super && c.who.id.Mechanism != "" { // brokers that speak in the clear have not shown who they are
		s.Security.Audit.Authenticated(c.who.who())
	}
	return c
}

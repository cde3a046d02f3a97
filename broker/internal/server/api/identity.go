package api

import (
	"net"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/server/listen"
)

// Identity is the established identity of a connection's client. ACLs, quotas, group descriptions and the audit log use
// it, never what a request claims. It is immutable: re-authentication creates a new one, and in-flight requests keep
// the old.
type Identity struct {
	Principal string     // TYPE:NAME, as in User:alice
	Groups    []string   // the names in its token's groups claim
	Host      netip.Addr // with IPv4 unmapped; zero for the Unix socket
	Listener  string
	Mechanism string    // a SASL mechanism, SSL for a client certificate, or UNIX; empty: unauthenticated
	Expires   time.Time // when re-authentication is due; zero: never
	Super     bool      // bypasses ACLs
	Broker    bool      // another broker of the cluster
	Via       string    // ID of the broker that forwarded the request, if any
}

// Anonymous is the principal of an unauthenticated client, as in Kafka.
const Anonymous = "User:ANONYMOUS"

// byUnixSocket is the Mechanism of a client on the data directory's Unix socket.
const byUnixSocket = "UNIX"

// User returns the principal's name, which is the key for quotas.
func (i *Identity) User() string {
	_, name, _ := strings.Cut(i.Principal, ":")
	return name
}

// Holder names the client in the pools that users share (package fair): by its principal, or by its address if it is
// anonymous.
func (i *Identity) Holder() string {
	if i.Principal == Anonymous {
		return i.address()
	}
	return i.Principal
}

// address formats Host for logs.
func (i *Identity) address() string {
	if !i.Host.IsValid() {
		return "local"
	}
	return i.Host.String()
}

// initialIdentity returns a connection's identity before SASL: from the Unix socket, the inter-broker listener or a
// client certificate, and otherwise anonymous. Consecutive equal identities share one value, since a proxy may open
// thousands of connections.
func (s *Server) initialIdentity(peer listen.Peer) *Identity {
	i := Identity{Principal: Anonymous, Listener: peer.Listener}
	if tcp, ok := peer.Remote.(*net.TCPAddr); ok {
		i.Host = tcp.AddrPort().Addr().Unmap()
	}

	// A client that can open the Unix socket can access the whole data directory anyway, so it is a super user.
	if _, local := peer.Remote.(*net.UnixAddr); local && peer.UID >= 0 {
		i.Principal, i.Mechanism, i.Super = "Unix:"+strconv.Itoa(peer.UID), byUnixSocket, true
	} else if peer.Listener == s.PeerListener && s.PeerListener != "" {
		// The inter-broker listener admits only brokers.
		i.Principal, i.Super, i.Broker = "Broker:"+peer.User, true, true
		if peer.TLS != nil {
			i.Mechanism = "SSL"
		}
	} else if peer.User != "" {
		i.Principal, i.Mechanism = "User:"+peer.User, "SSL"
	}

	if last := s.lastIdentity.Load(); last != nil && reflect.DeepEqual(last, &i) {
		return last
	}
	s.lastIdentity.Store(&i)
	return &i
}

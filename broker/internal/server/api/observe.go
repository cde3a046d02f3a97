package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/peer"
	"github.com/streambus/streambus/broker/internal/cluster/peer/rpc"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/wire"
)

// The console's queries (package observe). The broker that holds the data authorizes them, as it does Kafka requests:
//
//	rates and lag            Describe on the topic, and on the group; others are omitted
//	search                   Read on the topic
//	clients, latency, disk   Describe on the cluster

// consoleClientID is the client ID under which the console's queries are audited and charged to quotas.
const consoleClientID = "streambus-console"

// Observer returns the cluster as a user of the console sees it.
func (s *Server) Observer(id *Identity) observe.Client {
	return observe.Client{Cluster: observer{s, id}}
}

// observer implements observe.Cluster.
type observer struct {
	s  *Server
	id *Identity
}

// callerFor returns a caller without a connection. enforceACLs is as in session.
func (s *Server) callerFor(id *Identity, enforceACLs bool) *caller {
	c := &session{s: s, enforceACLs: enforceACLs}
	c.setIdentity(id)
	c.caller.client = consoleClientID
	return &c.caller
}

// Brokers implements observe.Cluster.
func (o observer) Brokers() []int32 {
	ids := slices.AppendSeq([]int32{o.s.NodeID}, maps.Keys(o.s.Store.Image().Registered))
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Leaders implements observe.Cluster.
func (o observer) Leaders(topic string) ([]int32, error) {
	if denied := o.s.callerFor(o.id, false).needs(wire.KeyMetadata, acl.Describe, acl.Topic, topic); denied != "" {
		return nil, fmt.Errorf("%w: this needs %s", observe.ErrDenied, denied)
	}
	t := o.s.metadata.latestTopic(topic)
	if t == nil {
		return nil, observe.ErrNoTopic
	}
	leaders := make([]int32, t.Partitions)
	for i := range leaders {
		leaders[i] = o.s.metadata.leaderOf(t, int32(i))
	}
	return leaders, nil
}

// Ask implements observe.Cluster.
func (o observer) Ask(ctx context.Context, broker int32, q *observe.Query) (*observe.Report, error) {
	c := o.s.callerFor(o.id, false)
	if broker == o.s.NodeID {
		return c.report(ctx, q)
	}
	b := o.s.Store.Image().Registered[broker]
	if b == nil || b.Fenced {
		return nil, errors.New("it is offline")
	}
	query, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	body, err := o.s.Cluster.Peers.Observe(ctx, b, c.asForwarded(), query)
	var remote *peer.RemoteError
	switch {
	case peer.HasCode(err, wire.CodeUnsupportedVersion), peer.HasCode(err, wire.CodeNotController): // it does not know the call
		return nil, errors.New("it runs an older release")
	case errors.As(err, &remote):
		return nil, errors.New(remote.Text)
	case err != nil:
		return nil, errors.New("it is unreachable") // the error names addresses, which not every user may know
	}
	report := new(observe.Report)
	return report, json.Unmarshal(body, report)
}

// Observed handles rpc.CallObserve.
func (s *Server) Observed(ctx context.Context, body []byte) ([]byte, error) {
	client, query, err := rpc.DecodeForward(body)
	if err != nil {
		return nil, err
	}
	var q observe.Query
	if err := json.Unmarshal(query, &q); err != nil {
		return nil, err
	}
	report, err := s.callerFor(forwardedIdentity(client), client.Bound).report(ctx, &q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(report)
}

// needs authorizes an operation as the named request would. If it is denied, it returns the missing permission.
func (c *caller) needs(as wire.Key, o acl.Op, t acl.Type, name string) (missing string) {
	switch c.key = as; {
	case c.authorize(o, t, name) == nil:
		return ""
	case t == acl.Cluster:
		return fmt.Sprintf("%v on the cluster", o)
	}
	return fmt.Sprintf("%v on %v %s", o, t, observe.Clip(name))
}

// missingFor returns the permission that the caller lacks for a query, or "". Listings are filtered instead.
func (c *caller) missingFor(q *observe.Query) (missing string) {
	if q.Clients {
		missing = c.needs(wire.KeyDescribeCluster, acl.Describe, acl.Cluster, acl.ClusterName)
	}
	if q.Search != nil && missing == "" {
		missing = c.needs(wire.KeyFetch, acl.Read, acl.Topic, q.Search.Topic)
	}
	for i := 0; q.Groups != nil && i < len(q.Groups.IDs) && missing == ""; i++ {
		missing = c.needs(wire.KeyDescribeGroups, acl.Describe, acl.Group, q.Groups.IDs[i])
	}
	return missing
}

// report responds to a query with this broker's data.
func (c *caller) report(ctx context.Context, q *observe.Query) (out *observe.Report, err error) {
	s := c.session.s
	defer s.recoverPanic(&err) // it runs outside any connection
	if s.Console == nil {
		return nil, errors.New("it has console.enable=false")
	}
	if out = (&observe.Report{Denied: c.missingFor(q)}); out.Denied != "" {
		return out, nil
	}
	if q.Traffic != nil {
		out.Traffic = c.traffic(*q.Traffic)
	}
	if q.Groups != nil {
		out.Groups, out.Loading = c.groupReports(ctx, *q.Groups)
	}
	if q.Positions != nil {
		out.Positions = c.positions(ctx, q.Positions.Offsets)
		out.Throttled = s.Console.Connections.Throttled(q.Positions.Consumers, time.Now())
	}
	if q.Clients {
		out.Connections, out.Omitted = s.Console.Connections.List(time.Now())
		out.Refusals = s.Console.Refusals.List()
	}
	if q.Search != nil {
		out.Search, err = c.search(ctx, *q.Search)
	}
	return out, err
}

func (c *caller) mayDescribe(topic string) bool { return c.allowed(acl.Describe, acl.Topic, topic) }

func (c *caller) traffic(q observe.TrafficQuery) *observe.TrafficReport {
	console, visible := c.session.s.Console, c.mayDescribe
	if c.unrestricted() {
		visible = nil
	}
	out := console.History.Traffic(q, visible)
	if c.allowed(acl.Describe, acl.Cluster, acl.ClusterName) {
		out.Resources = console.History.Resources(q.Window)
		out.Resources.Connections = console.Connections.Len()
	}
	return out
}

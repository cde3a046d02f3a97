package web

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// clientRow is one client's connections to all brokers.
type clientRow struct {
	observe.Connection
	Brokers []int32
}

// clientTable is the data of the pages Connected and Refused.
type clientTable[T any] struct {
	table[T]
	Omitted int // connections that the brokers did not list
}

func (r *request) clients() (observe.Clients, error) {
	clients, err := r.observer().Clients(r.ctx)
	r.warnMissing(clients.Missing)
	return clients, err
}

func clientsPage(r *request) (any, error) {
	clients, err := r.clients()
	if err != nil {
		return nil, err
	}
	var rows []clientRow
	identity := func(c observe.Connection) [7]string {
		return [...]string{c.Principal, c.ClientID, c.Host, c.Library, c.Version, c.Listener, c.Mechanism}
	}
	for _, c := range clients.Connections { // sorted by client
		if len(rows) == 0 || identity(rows[len(rows)-1].Connection) != identity(c) {
			rows = append(rows, clientRow{c, []int32{c.Broker}})
			continue
		}
		x := &rows[len(rows)-1]
		x.Count, x.Age, x.Brokers = x.Count+c.Count, max(x.Age, c.Age), append(x.Brokers, c.Broker)
		x.Produced, x.Fetched, x.Throttled = x.Produced+c.Produced, x.Fetched+c.Fetched, x.Throttled+c.Throttled
	}
	text := func(c clientRow) string { all := identity(c.Connection); return strings.Join(all[:], " ") }
	return clientTable[clientRow]{tableOf(r, rows, text, orders[clientRow]{
		"client":    func(a, b clientRow) int { return cmp.Compare(a.ClientID, b.ClientID) },
		"principal": func(a, b clientRow) int { return cmp.Compare(a.Principal, b.Principal) },
		"library":   func(a, b clientRow) int { return cmp.Compare(a.Library+" "+a.Version, b.Library+" "+b.Version) },
		"count":     func(a, b clientRow) int { return cmp.Compare(a.Count, b.Count) },
		"produced":  func(a, b clientRow) int { return cmp.Compare(a.Produced, b.Produced) },
		"fetched":   func(a, b clientRow) int { return cmp.Compare(a.Fetched, b.Fetched) },
		"throttled": func(a, b clientRow) int { return cmp.Compare(a.Throttled, b.Throttled) },
	}), clients.Omitted}, nil
}

// refusalRow is one refusal on all brokers.
type refusalRow struct {
	observe.Refusal
	Brokers []int32
}

// Age returns the time since the last occurrence.
func (x *refusalRow) Age() time.Duration { return max(time.Since(x.Last).Round(time.Second), 0) }

// Command reports whether the fix is a command line. Only that of a denial is known to be safe to paste.
func (x *refusalRow) Command() bool {
	return x.Kind == observe.RefusedAuthorization && strings.HasPrefix(x.Fix, "streambus ")
}

// Grant returns the button that opens the ACL form with what a denied client lacks, or nil.
func (r *request) Grant(x *refusalRow) *action {
	if !x.Command() {
		return nil
	}
	name := x.Name
	if x.Resource == acl.Cluster.String() {
		name = ""
	}
	a := r.Action("create-acl", "principal", x.Principal, "operation", words(x.Operation), "resource", words(x.Resource), "name", name)
	if x.Operation == acl.IdempotentWrite.String() { // a producer is refused before it names its topic
		a = r.Action("create-acl", "principal", x.Principal, "operation", "produce")
	}
	if a != nil {
		a.Label = "Review"
	}
	return a
}

func refusedPage(r *request) (any, error) {
	clients, err := r.clients()
	if err != nil {
		return nil, err
	}
	var rows []*refusalRow
	identity := func(x observe.Refusal) [8]string {
		return [...]string{string(x.Kind), x.Principal, x.Host, x.Listener, x.Operation, x.Resource, x.Name, x.Reason}
	}
	seen := map[[8]string]*refusalRow{}
	for _, x := range clients.Refusals { // the latest first
		row := seen[identity(x)]
		if row == nil {
			row = &refusalRow{Refusal: x}
			rows, seen[identity(x)] = append(rows, row), row
		} else {
			row.Count += x.Count
			if x.First.Before(row.First) {
				row.First = x.First
			}
		}
		if at, found := slices.BinarySearch(row.Brokers, x.Broker); !found {
			row.Brokers = slices.Insert(row.Brokers, at, x.Broker)
		}
	}
	text := func(x *refusalRow) string {
		all := identity(x.Refusal)
		return strings.Join(all[:], " ") + " " + x.ClientID
	}
	return clientTable[*refusalRow]{table: tableOf(r, rows, text, nil)}, nil
}

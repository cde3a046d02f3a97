package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Cluster carries one user's queries to the brokers.
type Cluster interface {
	// Brokers returns the IDs of the registered brokers.
	Brokers() []int32
	// Leaders returns the leader of each partition of a topic, or -1. Errors: ErrDenied, ErrNoTopic.
	Leaders(topic string) ([]int32, error)
	// Ask sends a query to a broker, which may be this one.
	Ask(ctx context.Context, broker int32, q *Query) (*Report, error)
}

var (
	// ErrDenied is wrapped with the permission that the user lacks.
	ErrDenied = errors.New("permission denied")
	// ErrNoTopic means that a topic does not exist.
	ErrNoTopic = errors.New("the topic does not exist")
	// ErrNoResponse means that a query timed out.
	ErrNoResponse = errors.New("it did not respond in time")
)

// Client shows the whole cluster to one user. It is safe for concurrent use.
type Client struct{ Cluster Cluster }

// Missing is a broker that did not report (V2).
type Missing struct {
	Broker int32
	Reason string
}

// askTimeout is how long a broker may take, beyond the step of a search.
const askTimeout = 2 * time.Second

// ask sends the queries concurrently. The reports are by broker. Errors: ErrDenied.
func (c Client) ask(ctx context.Context, queries map[int32]*Query, timeout time.Duration) (map[int32]*Report, []Missing, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ids := slices.Sorted(maps.Keys(queries))
	got, errs := make([]*Report, len(ids)), make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			if got[i], errs[i] = c.Cluster.Ask(ctx, id, queries[id]); errs[i] != nil && ctx.Err() != nil {
				errs[i] = ErrNoResponse
			}
		})
	}
	wg.Wait()
	reports, missing := map[int32]*Report{}, []Missing(nil)
	for i, id := range ids {
		switch {
		case errs[i] != nil:
			missing = append(missing, Missing{id, errs[i].Error()})
		case got[i].Denied != "":
			return nil, nil, fmt.Errorf("%w: this needs %s", ErrDenied, got[i].Denied)
		default:
			reports[id] = got[i]
		}
	}
	return reports, missing, nil
}

func (c Client) askAll(ctx context.Context, q *Query) (map[int32]*Report, []Missing, error) {
	queries := map[int32]*Query{}
	for _, id := range c.Cluster.Brokers() {
		queries[id] = q
	}
	return c.ask(ctx, queries, askTimeout)
}

// Traffic is the cluster's history. Sums exclude the Missing brokers.
type Traffic struct {
	Step       time.Duration // between two points
	Total      Rates
	Topics     map[string]Rates
	ProduceP99 Series                   // of the slowest broker; nil without Describe on the cluster
	Brokers    map[int32]*TrafficReport // without the Missing
	Missing    []Missing
}

// Traffic returns the history of what the user may describe.
func (c Client) Traffic(ctx context.Context, q TrafficQuery) Traffic {
	reports, missing, _ := c.askAll(ctx, &Query{Traffic: &q}) // it is filtered, never denied
	out := Traffic{Step: q.Window.Step(), Topics: map[string]Rates{}, Brokers: map[int32]*TrafficReport{}, Missing: missing}
	for id, r := range reports {
		if r.Traffic == nil {
			continue
		}
		out.Brokers[id] = r.Traffic
		out.Total.add(r.Traffic.Total)
		for name, rates := range r.Traffic.Topics {
			sum := out.Topics[name]
			sum.add(rates)
			out.Topics[name] = sum
		}
		if r.Traffic.Resources != nil {
			out.ProduceP99 = out.ProduceP99.highest(r.Traffic.Resources.ProduceP99)
		}
	}
	return out
}

// Clients lists the clients of all brokers.
type Clients struct {
	Connections []Connection // sorted by client, then by broker
	Omitted     int          // connections that did not fit
	Refusals    []Refusal    // the latest first
	Load        []Load       // by client and broker
	Missing     []Missing
}

// Clients returns the connected and the refused clients. Errors: ErrDenied.
func (c Client) Clients(ctx context.Context) (out Clients, err error) {
	var reports map[int32]*Report
	reports, out.Missing, err = c.askAll(ctx, &Query{Clients: true})
	for id, r := range reports {
		for _, x := range r.Connections {
			x.Broker = id
			out.Connections = append(out.Connections, x)
		}
		for _, x := range r.Refusals {
			x.Broker = id
			out.Refusals = append(out.Refusals, x)
		}
		out.Omitted, out.Load = out.Omitted+r.Omitted, append(out.Load, r.Load...)
	}
	slices.SortFunc(out.Connections, func(a, b Connection) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host),
			cmp.Compare(a.Library, b.Library), cmp.Compare(a.Version, b.Version), cmp.Compare(a.Listener, b.Listener),
			cmp.Compare(a.Mechanism, b.Mechanism), cmp.Compare(a.Broker, b.Broker))
	})
	slices.SortStableFunc(out.Refusals, func(a, b Refusal) int { return b.Last.Compare(a.Last) })
	return out, err
}

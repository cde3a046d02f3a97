package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// brokerProblems are the problems that brokers report about themselves, by broker ID.
type brokerProblems map[int32][]problem.Problem

// describeProblems asks a broker for its problems. It returns none if the broker does not respond or is of an older
// release, or if the caller may not describe the cluster's settings.
func describeProblems(ctx context.Context, broker kmsg.Requestor, id int32) (all []problem.Problem) {
	values, _ := brokerValues(ctx, broker, id, problem.Key)
	if json.Unmarshal([]byte(deref(values[problem.Key].Value, "")), &all) != nil {
		return nil
	}
	return all
}

// problemsOf asks all live brokers for their problems.
func (c *Client) problemsOf(ctx context.Context, nodes []Node) brokerProblems {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := brokerProblems{}
	for _, n := range nodes {
		if n.State != "here" {
			continue
		}
		wg.Go(func() {
			found := describeProblems(ctx, retrying{c.kgo.Broker(int(n.ID))}, n.ID)
			mu.Lock()
			defer mu.Unlock()
			all[n.ID] = found
		})
	}
	wg.Wait()
	return all
}

// warnings describes the problems that match, each once for all the brokers that have it.
func (b brokerProblems) warnings(match func(id int32, p problem.Problem) bool) (out []string) {
	var messages []string
	brokers := map[string][]int32{}
	for _, id := range slices.Sorted(maps.Keys(b)) {
		for _, p := range b[id] {
			if !match(id, p) {
				continue
			}
			if brokers[p.Message] == nil {
				messages = append(messages, p.Message)
			}
			brokers[p.Message] = append(brokers[p.Message], id)
		}
	}
	for _, m := range messages {
		out = append(out, fmt.Sprintf("On %s, %s.", brokerList(brokers[m]), m))
	}
	return out
}

// notices describes the conditions that need no operator.
func (b brokerProblems) notices() []string {
	return b.warnings(func(_ int32, p problem.Problem) bool { return p.Notice })
}

// explain adds the problems that keep brokers from reaching each other to the error of a request that needs several.
func (b brokerProblems) explain(err error) error {
	for _, cause := range b.warnings(func(_ int32, p problem.Problem) bool { return p.Rejects == problem.Brokers }) {
		err = fmt.Errorf("%w\n%s", err, cause)
	}
	return err
}

// afterRestart describes a broker's own problems that it can work around only while it runs.
func (b brokerProblems) afterRestart(stopping int32) []string {
	return b.warnings(func(id int32, p problem.Problem) bool { return id == stopping && p.WorseAfterRestart })
}

// risks describes the problems of other brokers that make it unsafe to stop one: it could not rejoin them, or they could
// not take over its clients. A broker that rejects those clients too has none to lose, and may need the restart.
func (b brokerProblems) risks(stopping int32) []string {
	return b.warnings(func(id int32, p problem.Problem) bool {
		shared := slices.ContainsFunc(b[stopping], func(own problem.Problem) bool {
			return own.Rejects == problem.Clients && own.Listener == p.Listener
		})
		return id != stopping && (p.Rejects == problem.Brokers || p.Rejects == problem.Clients && !shared)
	})
}

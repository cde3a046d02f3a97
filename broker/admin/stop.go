package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrUnsafeToStop is wrapped by the error of CanStop if stopping the broker would make something unavailable.
var ErrUnsafeToStop = errors.New("not safe to stop")

// StopOptions configure CanStop.
type StopOptions struct {
	Wait    time.Duration // how long to wait until it is safe
	Leaving bool          // the broker will not come back, so it must also have no replica and no vote
	// PreStop says that the broker is stopped as soon as the call returns, and that others may be asking too.
	PreStop bool
	// WaiveTopics lets the check pass although the caller may not describe every topic, and WaiveHealth although the
	// caller may not read the brokers' problems, such as expired certificates.
	WaiveTopics, WaiveHealth bool
	Notify                   func(text string) // optional; called with what the call waits for, and with what waiting cannot prevent
}

// preStopDelay is about how long a stopped broker takes to leave the ISRs, and how far apart the hooks of pods start
// that were deleted together.
const preStopDelay = 2 * time.Second

// CanStop returns nil once a broker can be stopped without taking a partition below its min ISR, or the metadata
// quorum below a majority, and once the other brokers can authenticate it and its clients. The caller must be
// allowed to see all of that. Errors: ErrUnsafeToStop, or the reason why the cluster could not be checked for
// Options.Timeout, such as that it has no controller.
func (c *Client) CanStop(ctx context.Context, id int32, o StopOptions) error {
	began, reported, waited := time.Now(), "", false
	checked := began
	notify := func(text string) {
		if text != reported && o.Notify != nil {
			o.Notify(text)
		}
		reported = text
	}
	for confirmed := false; ctx.Err() == nil; {
		s, err := c.viewForStop(ctx, o)
		if errors.Is(err, ErrUnsafeToStop) { // waiting does not help
			return fmt.Errorf("broker %d is %w", id, err)
		}
		if err != nil {
			if time.Since(began) >= o.Wait || time.Since(checked) >= c.o.Timeout {
				return s.problems.explain(err)
			}
			_ = sleep.For(ctx, pollInterval)
			continue
		}
		if err := checkKnown(s.brokers, id); err != nil {
			return err
		}
		checked = time.Now()
		risks, unavoidable := s.risks(id, o.Leaving)
		switch {
		case len(risks) > 0 && time.Since(began) >= o.Wait:
			return fmt.Errorf("broker %d is %w:\n%s", id, ErrUnsafeToStop, strings.Join(risks, "\n"))
		case len(risks) > 0:
			notify(fmt.Sprintf("Waiting until broker %d can be stopped. %s", id, strings.Join(risks, " ")))
			waited, confirmed = true, false
			_ = sleep.For(ctx, time.Second)
		case o.PreStop && waited && !confirmed:
			// Others may have waited for the same event. They check again in turn, and so see the first one stop.
			_ = sleep.For(ctx, preStopDelay*time.Duration(slices.IndexFunc(s.brokers, func(n Node) bool { return n.ID == id })))
			confirmed = true
		default:
			if unavoidable != "" {
				notify(unavoidable)
			}
			if o.PreStop && !waited { // when a whole cluster is deleted, all must get their answer before the first stops
				_ = sleep.For(ctx, preStopDelay)
			}
			return nil
		}
	}
	return advised{context.Cause(ctx), "interrupted"}
}

// stopView is the state that decides whether a broker can be stopped.
type stopView struct {
	brokers  []Node
	voters   []int32
	topics   []kmsg.MetadataResponseTopic
	running  map[partitionKey]reassignment
	settings map[string]map[string]string // min ISR by topic
	problems brokerProblems
}

func (c *Client) viewForStop(ctx context.Context, o StopOptions) (s stopView, err error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, _, informant, err := describeNodes(ctx, c)
	s.brokers = nodes
	if err != nil {
		return s, err
	}
	if !slices.ContainsFunc(nodes, func(n Node) bool { return n.Controller }) {
		return s, errors.New("the cluster has no active controller, so the ISRs are unknown; `streambus cluster` says what to do")
	}
	if !o.WaiveTopics {
		if err := c.checkSeesAllTopics(ctx, informant); err != nil {
			return s, err
		}
	}
	if !o.WaiveHealth && len(nodes) > 1 {
		if err := c.checkSeesProblems(ctx, nodes); err != nil {
			return s, err
		}
	}
	s.problems = c.problemsOf(ctx, nodes)
	// This request goes to the controller, so the metadata that follows it is current.
	if s.running, err = c.reassignments(ctx, informant); err != nil {
		return s, err
	}
	if s.topics, err = allTopicsFrom(ctx, c, informant); err != nil {
		return s, err
	}
	if s.settings, err = c.minISRs(ctx, informant, topicNames(s.topics), o); err != nil || len(nodes) == 1 {
		return s, err
	}
	q, err := c.describeQuorum(ctx, informant)
	for _, v := range q.CurrentVoters {
		s.voters = append(s.voters, v.ReplicaID)
	}
	return s, err
}

// minISRs returns the min ISR of topics. If ACLs hide one, the error wraps ErrUnsafeToStop, or the waiver omits it.
func (c *Client) minISRs(ctx context.Context, from kmsg.Requestor, topics []string, o StopOptions) (map[string]map[string]string, error) {
	values, err := c.topicValues(ctx, from, topics, minISR)
	switch {
	case !errors.Is(err, kerr.TopicAuthorizationFailed):
		return values, err
	case o.WaiveTopics:
		return values, nil
	}
	return nil, fmt.Errorf("%w: the %s of some topics is unknown; get DESCRIBE_CONFIGS on topic *, "+
		"or require full ISRs of them with --waive topics", ErrUnsafeToStop, minISR)
}

// checkSeesAllTopics returns an error that wraps ErrUnsafeToStop if ACLs hide topics from the caller.
func (c *Client) checkSeesAllTopics(ctx context.Context, from kmsg.Requestor) error {
	hidden, err := client.HiddenTopics(ctx, from)
	if err != nil {
		return c.explain("check for hidden topics", err)
	}
	if hidden == "" {
		return nil
	}
	return fmt.Errorf("%w: the ISRs of hidden topics are unknown; get DESCRIBE and DESCRIBE_CONFIGS on topic %s, "+
		"or check only the topics that you can see with --waive topics", ErrUnsafeToStop, hidden)
}

// checkSeesProblems returns an error that wraps ErrUnsafeToStop if ACLs may hide a relevant problem from the caller.
func (c *Client) checkSeesProblems(ctx context.Context, nodes []Node) error {
	id := nodes[slices.IndexFunc(nodes, func(n Node) bool { return n.Controller })].ID
	query, name := kafka.ConfigQuery{Type: kmsg.ConfigResourceTypeBroker, Keys: []string{problem.Key}}, brokerResource(id).Broker
	all, err := query.Describe(ctx, retrying{c.kgo.Broker(int(id))}, name)
	if err != nil {
		return c.explain("describe the brokers' problems", err)
	}
	if !errors.Is(all[name].Err, kerr.ClusterAuthorizationFailed) {
		return nil
	}
	for _, n := range nodes {
		if n.State != "here" {
			continue
		}
		values, err := brokerValues(ctx, retrying{c.kgo.Broker(int(n.ID))}, n.ID, problem.AffectsStopKey)
		if err != nil {
			return c.explain("describe the brokers' problems", err)
		}
		if deref(values[problem.AffectsStopKey].Value, "") != "false" { // An older release denies this request too.
			return fmt.Errorf("%w: the state of the brokers' certificates and signing keys is unknown; get DESCRIBE_CONFIGS on the cluster, "+
				"or skip that check with --waive health", ErrUnsafeToStop)
		}
	}
	return nil
}

// risks describes what would become unavailable if a broker stopped now, although it need not: the other replicas or
// voters could make up for it if they were up and in sync. unavoidable describes what no waiting can prevent.
func (s stopView) risks(id int32, leaving bool) (risks []string, unavoidable string) {
	var short, fragile, held nameList
	var missing, standIns []int32
	for _, t := range s.topics {
		topic := deref(t.Topic, "")
		least, unknown := strconv.Atoi(s.settings[topic][minISR])
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", topic, p.Partition)
			if slices.Contains(p.Replicas, id) {
				held = append(held, name)
			}
			settled, inSync := except(p.Replicas, s.running[partitionKey{topic, p.Partition}].adding), p.ISR
			if unknown != nil { // ACLs hide it, or the topic has just been deleted
				least = len(settled) - 1
			}
			if len(except(p.ISR, []int32{id})) > 0 { // a standby needs a leader to join
				inSync = slices.Concat(p.ISR, s.problems.caughtUpDemoted(except(settled, p.ISR)))
			}
			if !slices.Contains(inSync, id) {
				continue
			}
			switch others := len(inSync) - 1; {
			case others < min(least, len(except(settled, []int32{id}))):
				short, missing = append(short, name), append(missing, except(settled, inSync)...)
			case others < min(least, len(settled)):
				fragile = append(fragile, topic)
			case slices.Contains(p.ISR, id) && len(p.ISR) <= max(least, 2):
				standIns = append(standIns, except(inSync, p.ISR)...)
			}
		}
	}
	missing = slices.Compact(slices.Sorted(slices.Values(missing)))
	if len(short) > 0 {
		risks = append(risks, fmt.Sprintf("%s would have fewer in-sync replicas than min.insync.replicas, because the replicas on %s are out of sync.%s",
			short.of("partition"), brokerList(missing), s.problems.demotionAdvice(missing)))
	}
	down := slices.DeleteFunc(slices.Clone(s.brokers), func(n Node) bool {
		return n.State == "here" || n.ID == id || !slices.Contains(s.voters, n.ID)
	})
	votes := slices.Contains(s.voters, id)
	if votes && len(down) > 0 && 2*(len(s.voters)-len(down)-1) <= len(s.voters) {
		risks = append(risks, fmt.Sprintf("The metadata quorum would lose its majority, because %s down.", idsOf(down).are("voter")))
	}
	risks = append(risks, s.problems.risks(id)...)
	if leaving && len(held) > 0 {
		risks = append(risks, fmt.Sprintf("%s a replica on it; run `streambus cluster drain %d`.", held.have("partition"), id))
	}
	if leaving && votes {
		risks = append(risks, "It is a quorum voter; a drain moves its vote if another broker can take it.")
	}
	if len(fragile) > 0 {
		unavoidable = fmt.Sprintf("%s no replica to spare, so writes with acks=all fail while broker %d is down.",
			fragile.distinct().have("topic"), id)
	}
	if standIns = slices.Compact(slices.Sorted(slices.Values(standIns))); len(standIns) > 0 {
		unavoidable = strings.TrimSpace(fmt.Sprintf("%s While broker %d is down, commits wait for the demoted %s.",
			unavoidable, id, brokerList(standIns)))
	}
	if own := s.problems.afterRestart(id); len(own) > 0 && !leaving {
		unavoidable = strings.TrimSpace(fmt.Sprintf("%s A restart may leave broker %d unusable. %s", unavoidable, id, strings.Join(own, " ")))
	}
	return risks, unavoidable
}

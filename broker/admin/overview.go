package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Node is a broker with its state and replica counts.
type Node struct {
	ID         int32  `json:"id"`
	Host       string `json:"host"`
	Port       int32  `json:"port"`
	Rack       string `json:"rack"`
	State      string `json:"state"` // "here" (live) or "away" (fenced)
	Votes      bool   `json:"votes"`
	Controller bool   `json:"controller"`
	Leads      int    `json:"leads"`    // partitions that it leads
	Copies     int    `json:"copies"`   // replicas assigned to it
	Behind     int    `json:"behind"`   // replicas outside the ISR, except those that a reassignment is adding
	Disk       int    `json:"disk"`     // percentage of its file system that is in use
	Cordoned   bool   `json:"cordoned"` // it gets no new replicas; known only while it is live
	Demoted    bool   `json:"demoted"`  // it neither leads nor delays commits, and is Cordoned; likewise
}

// Overview summarizes a cluster's health.
type Overview struct {
	Cluster    string   `json:"cluster"`
	Topics     int      `json:"topics"` // including internal topics
	Partitions int      `json:"partitions"`
	Moving     int      `json:"moving"` // partitions being reassigned
	Brokers    []Node   `json:"brokers"`
	Remarks    []string `json:"remarks"` // warnings with advice, most severe first
	// Notices describe conditions that need no operator.
	Notices []string `json:"notices,omitempty"`

	Autopilot  Autopilot  `json:"autopilot,omitzero"`
	Placements Placements `json:"placements,omitzero"`
}

func (o *Overview) controlled() bool {
	return slices.ContainsFunc(o.Brokers, func(b Node) bool { return b.Controller })
}

// Overview checks the health of the whole cluster.
func (c *Client) Overview(ctx context.Context) (o Overview, err error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, id, informant, err := describeNodes(ctx, c)
	if err != nil {
		return o, err
	}
	o.Cluster = id
	all, err := allTopicsFrom(ctx, c, informant)
	if err != nil {
		return o, err
	}
	reported, err := probeBrokers(ctx, c, id, nodes, all)
	if err != nil {
		return o, err
	}
	factor, topics := 0, underReplicated(all)
	if i := slices.IndexFunc(nodes, func(n Node) bool { return n.Controller }); i >= 0 && len(nodes) > 1 && !reported.isSilent(nodes[i].ID) {
		if factor = defaultFactor(ctx, informant, nodes[i].ID); factor > 0 { // the caller is an operator
			topics, o.Autopilot = topicNames(all), describeAutopilot(ctx, informant, nodes[i].ID)
		}
	}
	settings, err := c.topicValues(ctx, informant, topics, minISR, throttledReplicas, balanceKey)
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) { // the rest is worth showing without that permission
		return o, err
	}
	o.Brokers = nodes
	if o.Autopilot.State != "" {
		o.Placements = findPlacements(ctx, informant, nodes, settings)
	}
	running := o.queryController(ctx, c, informant)
	o.count(all, running)
	found := diagnose(&o, all, running, settings)
	found.probeResult, found.weaknesses = reported, findWeaknesses(nodes, all, running, settings, factor)
	c.measureProgress(ctx, found.laggards, func(id int32) bool {
		return !slices.Contains(found.fenced, fmt.Sprint(id)) && !slices.Contains(reported.full, fmt.Sprint(id)) && !reported.isSilent(id)
	})
	o.Remarks, o.Notices = found.warnings(&o), found.problems.notices()
	if reported.misadvertised != nil {
		text := reported.misadvertised.Error()
		o.Remarks = append(o.Remarks, strings.ToUpper(text[:1])+text[1:]+".")
	}
	return o, nil
}

func topicNames(all []kmsg.MetadataResponseTopic) (names []string) {
	for _, t := range all {
		names = append(names, deref(t.Topic, ""))
	}
	return names
}

// isInternal reports whether the cluster chooses a topic's replication factor, and raises it as brokers join.
func isInternal(topic string) bool {
	return slices.Contains([]string{"__consumer_offsets", "__transaction_state", "__share_group_state", "_schemas"}, topic)
}

// underReplicated names the topics that have a replica outside the ISR.
func underReplicated(all []kmsg.MetadataResponseTopic) (topics []string) {
	for _, t := range all {
		if slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) }) {
			topics = append(topics, deref(t.Topic, ""))
		}
	}
	return topics
}

// count fills in the numbers of topics, partitions and replicas.
func (o *Overview) count(all []kmsg.MetadataResponseTopic, running map[partitionKey]reassignment) {
	by := map[int32]*Node{}
	for i := range o.Brokers {
		by[o.Brokers[i].ID] = &o.Brokers[i]
	}
	o.Topics, o.Moving = len(all), len(running)
	for _, t := range all {
		for _, p := range t.Partitions {
			o.Partitions++
			adding := running[partitionKey{deref(t.Topic, ""), p.Partition}].adding
			for _, b := range p.Replicas {
				if m := by[b]; m != nil {
					m.Copies++
					if !slices.Contains(p.ISR, b) && !slices.Contains(adding, b) {
						m.Behind++
					}
				}
			}
			if m := by[p.Leader]; m != nil {
				m.Leads++
			}
		}
	}
}

// queryController fills in the voters and returns the reassignments in progress, as far as the cluster reports them. A
// broker forwards these requests to the controller and responds in order, so they must be the last ones sent to it: if
// it cannot reach the controller, nothing after them gets a response.
func (o *Overview) queryController(ctx context.Context, c *Client, informant kmsg.Requestor) (running map[partitionKey]reassignment) {
	soon, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	q, _ := c.describeQuorum(soon, informant)
	for i := range o.Brokers {
		o.Brokers[i].Votes = q.votes(o.Brokers[i].ID)
	}
	if o.controlled() {
		running, _ = c.reassignments(soon, informant)
	}
	return running
}

// nodes returns all brokers, including fenced ones, and the cluster ID.
func (c *Client) nodes(ctx context.Context) (all []Node, cluster string, err error) {
	all, cluster, _, err = describeNodes(ctx, c)
	return all, cluster, err
}

// describeNodes is like nodes, and also returns the broker that responded.
func describeNodes(ctx context.Context, c *Client) (all []Node, cluster string, informant kmsg.Requestor, err error) {
	ask := func() kmsg.Request {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeFencedBrokers = true
		return req
	}
	resp, informant, err := firstSeedResponse[*kmsg.DescribeClusterResponse](ctx, c, "describe the cluster", ask)
	if err != nil {
		return nil, "", nil, err
	}
	if resp.ErrorCode == 0 && resp.ControllerID < 0 {
		if reported, by := describeViaOthers(ctx, c, ask); by != nil {
			resp, informant = reported, by
		}
	}
	if err := c.responseError("describe the cluster", resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, "", nil, err
	}
	for _, b := range resp.Brokers {
		m := Node{ID: b.NodeID, Host: b.Host, Port: b.Port, Rack: deref(b.Rack, ""), State: "here", Disk: -1,
			Controller: b.NodeID == resp.ControllerID}
		if b.IsFenced {
			m.State = "away"
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return all, resp.ClusterID, informant, nil
}

// allTopics returns fresh metadata of all topics, including internal ones.
func (c *Client) allTopics(ctx context.Context) ([]kmsg.MetadataResponseTopic, error) {
	return allTopicsFrom(ctx, c, c.kgo)
}

// allTopicsFrom is like allTopics, but asks a specific broker.
func allTopicsFrom(ctx context.Context, c *Client, informant kmsg.Requestor) ([]kmsg.MetadataResponseTopic, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, informant)
	if err != nil {
		return nil, c.explain("describe the topics", err)
	}
	slices.SortFunc(resp.Topics, func(a, b kmsg.MetadataResponseTopic) int {
		return strings.Compare(deref(a.Topic, ""), deref(b.Topic, ""))
	})
	for i := range resp.Topics {
		slices.SortFunc(resp.Topics[i].Partitions,
			func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	}
	return resp.Topics, nil
}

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

// Node is a broker of a cluster, and how it does.
type Node struct {
	ID         int32  `json:"id"`
	Host       string `json:"host"`
	Port       int32  `json:"port"`
	Rack       string `json:"rack"`
	State      string `json:"state"` // here or away
	Votes      bool   `json:"votes"`
	Controller bool   `json:"controller"`
	Leads      int    `json:"leads"`  // partitions
	Copies     int    `json:"copies"` // partitions that it has, or is to have
	Behind     int    `json:"behind"` // of these, those that are out of sync, apart from those that a reassignment is adding
}

// Overview is how a cluster does.
type Overview struct {
	Cluster    string   `json:"cluster"`
	Topics     int      `json:"topics"` // with the cluster's own
	Partitions int      `json:"partitions"`
	Moving     int      `json:"moving"` // partitions on their way to other brokers
	Brokers    []Node   `json:"brokers"`
	Remarks    []string `json:"remarks"` // what should not stay so, the worst first, and what to do
}

func (o *Overview) controlled() bool {
	return slices.ContainsFunc(o.Brokers, func(b Node) bool { return b.Controller })
}

// Overview looks at all of a cluster.
func (c *Client) Overview(ctx context.Context) (o Overview, err error) {
	ctx, done := c.within(ctx)
	defer done()
	nodes, id, knows, err := nodesBy(ctx, c)
	if err != nil {
		return o, err
	}
	o.Cluster = id
	all, err := topicsBy(ctx, c, knows)
	if err != nil {
		return o, err
	}
	said, err := hear(ctx, c, nodes, all)
	if err != nil {
		return o, err
	}
	settings, err := c.topicValues(ctx, knows, underReplicated(all), minISR, throttledReplicas)
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) { // the rest is worth showing without that permission
		return o, err
	}
	o.Brokers = nodes
	running := o.passOn(ctx, c, knows)
	o.count(all, running)
	found := look(&o, all, running, settings)
	found.heard = said
	c.measureProgress(ctx, found.laggards, func(id int32) bool {
		return !slices.Contains(found.away, fmt.Sprint(id)) && !slices.Contains(said.full, fmt.Sprint(id)) && !said.isSilent(id)
	})
	o.Remarks = found.remarks(&o)
	return o, nil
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
func (o *Overview) count(all []kmsg.MetadataResponseTopic, running map[place]reassignment) {
	by := map[int32]*Node{}
	for i := range o.Brokers {
		by[o.Brokers[i].ID] = &o.Brokers[i]
	}
	o.Topics, o.Moving = len(all), len(running)
	for _, t := range all {
		for _, p := range t.Partitions {
			o.Partitions++
			adding := running[place{deref(t.Topic, ""), p.Partition}].adding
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

// passOn fills in the voters and returns the reassignments in progress, as far as the cluster reports them. A broker
// forwards these requests to the controller and responds in order, so they must be the last ones sent to it: if it
// cannot reach the controller, nothing after them gets a response.
func (o *Overview) passOn(ctx context.Context, c *Client, knows kmsg.Requestor) (running map[place]reassignment) {
	soon, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	q, _ := c.describeQuorum(soon, knows)
	for i := range o.Brokers {
		o.Brokers[i].Votes = q.votes(o.Brokers[i].ID)
	}
	if o.controlled() {
		running, _ = c.moving(soon, knows)
	}
	return running
}

// nodes lists the brokers, those that are away included, and the cluster's id.
func (c *Client) nodes(ctx context.Context) (all []Node, cluster string, err error) {
	all, cluster, _, err = nodesBy(ctx, c)
	return all, cluster, err
}

// nodesBy is nodes that says which broker has answered.
func nodesBy(ctx context.Context, c *Client) (all []Node, cluster string, knows kmsg.Requestor, err error) {
	ask := func() kmsg.Request {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeFencedBrokers = true
		return req
	}
	resp, knows, err := first[*kmsg.DescribeClusterResponse](ctx, c, "describe the cluster", ask)
	if err != nil {
		return nil, "", nil, err
	}
	if resp.ErrorCode == 0 && resp.ControllerID < 0 {
		if said, by := informed(ctx, c, ask); by != nil {
			resp, knows = said, by
		}
	}
	if err := c.refusal("describe the cluster", resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, "", nil, err
	}
	for _, b := range resp.Brokers {
		m := Node{ID: b.NodeID, Host: b.Host, Port: b.Port, Rack: deref(b.Rack, ""), State: "here", Controller: b.NodeID == resp.ControllerID}
		if b.IsFenced {
			m.State = "away"
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return all, resp.ClusterID, knows, nil
}

// topicsNow describes all topics, the cluster's own too, as they are at this moment.
func (c *Client) topicsNow(ctx context.Context) ([]kmsg.MetadataResponseTopic, error) {
	return topicsBy(ctx, c, c.kgo)
}

// topicsBy is topicsNow as one broker knows them.
func topicsBy(ctx context.Context, c *Client, knows kmsg.Requestor) ([]kmsg.MetadataResponseTopic, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, knows)
	if err != nil {
		return nil, c.explain("describe the topics", err)
	}
	slices.SortFunc(resp.Topics, func(a, b kmsg.MetadataResponseTopic) int {
		return strings.Compare(deref(a.Topic, ""), deref(b.Topic, ""))
	})
	for i := range resp.Topics {
		slices.SortFunc(resp.Topics[i].Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	}
	return resp.Topics, nil
}

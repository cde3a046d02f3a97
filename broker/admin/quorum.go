package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/sleep"
)

// QuorumMember is a broker's part in the metadata quorum.
type QuorumMember struct {
	ID    int32  `json:"id"`
	Rack  string `json:"rack"`
	Role  string `json:"role"`  // leader, voter or observer
	State string `json:"state"` // as in Node; "" for a controller of Kafka that is not a broker
	Lag   int64  `json:"lag"`   // metadata log entries behind the most advanced member
}

// quorum is the metadata quorum as DescribeQuorum reports it.
type quorum struct {
	kmsg.DescribeQuorumResponseTopicPartition
	nodes []kmsg.DescribeQuorumResponseNode
}

func (q quorum) members() []kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	return slices.Concat(q.CurrentVoters, q.Observers)
}

// directory returns the ID of a member's data directory, by which the quorum knows it.
func (q quorum) directory(id int32) ([16]byte, error) {
	for _, m := range q.members() {
		if m.ReplicaID == id {
			return m.ReplicaDirectoryID, nil
		}
	}
	return [16]byte{}, fmt.Errorf("broker %d is not a member of the metadata quorum; `streambus cluster voters` lists the members", id)
}

func (q quorum) votes(id int32) bool {
	return slices.ContainsFunc(q.CurrentVoters,
		func(m kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool { return m.ReplicaID == id })
}

func (c *Client) describeQuorum(ctx context.Context, from kmsg.Requestor) (quorum, error) {
	const what = "describe the metadata quorum"
	req, topic := kmsg.NewPtrDescribeQuorumRequest(), kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return quorum{}, c.explain(what, err)
	}
	if err := c.responseError(what, resp.ErrorCode, resp.ErrorMessage); err != nil {
		return quorum{}, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return quorum{}, errors.New(what + ": the response is empty")
	}
	p := resp.Topics[0].Partitions[0]
	return quorum{p, resp.Nodes}, c.responseError(what, p.ErrorCode, p.ErrorMessage)
}

// quorumView is the quorum together with the brokers, and the broker that reported both.
type quorumView struct {
	quorum
	brokers []Node
	cluster string
	from    kmsg.Requestor
}

func (c *Client) viewQuorum(ctx context.Context) (v quorumView, err error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	if v.brokers, v.cluster, v.from, err = describeNodes(ctx, c); err != nil {
		return v, err
	}
	v.quorum, err = c.describeQuorum(ctx, v.from)
	for i := range v.brokers {
		v.brokers[i].Votes = v.votes(v.brokers[i].ID)
	}
	return v, err
}

// Voters lists the members of the metadata quorum: the voters, and the observers that could replace them.
func (c *Client) Voters(ctx context.Context) ([]QuorumMember, error) {
	v, err := c.viewQuorum(ctx)
	if err != nil {
		return nil, err
	}
	var end int64
	for _, m := range v.members() {
		end = max(end, m.LogEndOffset)
	}
	rows := []QuorumMember{}
	for _, m := range v.members() {
		row := QuorumMember{ID: m.ReplicaID, Role: "observer", Lag: end - max(m.LogEndOffset, 0)}
		if row.ID == v.LeaderID {
			row.Role = "leader"
		} else if v.votes(row.ID) {
			row.Role = "voter"
		}
		if i := slices.IndexFunc(v.brokers, func(b Node) bool { return b.ID == row.ID }); i >= 0 {
			row.Rack, row.State = v.brokers[i].Rack, v.brokers[i].State
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b QuorumMember) int { return cmp.Compare(a.ID, b.ID) })
	return rows, nil
}

// AddVoter makes a broker a voter, and returns the quorum once it is one. The number of voters stays the same: the
// controller takes the vote from a voter that is down, or else from one in the rack with the most voters.
func (c *Client) AddVoter(ctx context.Context, id int32) ([]QuorumMember, error) {
	if err := c.setVote(ctx, id, true); err != nil {
		return nil, err
	}
	return c.Voters(ctx)
}

// RemoveVoter makes a voter an observer, and returns the quorum once it is one. The controller chooses its successor.
func (c *Client) RemoveVoter(ctx context.Context, id int32) ([]QuorumMember, error) {
	if err := c.setVote(ctx, id, false); err != nil {
		return nil, err
	}
	return c.Voters(ctx)
}

// MoveVoter makes one broker an observer and another a voter, and returns the quorum once both hold. Kafka's protocol
// has no request for that, so it may take two changes, and the controller may replace a third voter on the way.
func (c *Client) MoveVoter(ctx context.Context, from, to int32) ([]QuorumMember, error) {
	v, err := c.viewQuorum(ctx)
	if err != nil {
		return nil, err
	}
	if err := v.checkMove(from, to); err != nil {
		return nil, err
	}
	if err := c.setVote(ctx, to, true); err != nil {
		return nil, err
	}
	if err := c.setVote(ctx, from, false); err != nil {
		return nil, fmt.Errorf("broker %d is a voter now, but so is broker %d still: %w", to, from, err)
	}
	rows, err := c.Voters(ctx)
	for _, m := range rows {
		if votes := m.Role != "observer"; m.ID == from && votes || m.ID == to && !votes {
			return rows, fmt.Errorf("the controller has changed the vote of broker %d again; its log gives the reason", m.ID)
		}
	}
	return rows, err
}

// checkMove refuses a move before its first step. The controller sees only single steps, and would reach a placement
// that it allows by replacing voters that the operator did not name.
func (v quorumView) checkMove(from, to int32) error {
	_, errFrom := v.directory(from)
	_, errTo := v.directory(to)
	switch {
	case errFrom != nil || errTo != nil:
		return cmp.Or(errFrom, errTo)
	case from == to:
		return fmt.Errorf("broker %d is named twice; name a voter and an observer", from)
	case !v.votes(from) && v.votes(to): // done already
		return nil
	case !v.votes(from):
		return fmt.Errorf("broker %d is not a voter; `streambus cluster voters` lists the voters", from)
	case v.votes(to):
		return fmt.Errorf("broker %d is a voter already; `streambus cluster voters` lists the observers", to)
	}
	after := slices.Clone(v.brokers)
	for i, b := range after {
		after[i].Votes = b.ID == to || b.Votes && b.ID != from
	}
	_, before := majorityRack(v.brokers)
	if rack, voters := majorityRack(after); len(voters) > len(before) && len(racksOf(after)) >= 3 {
		return fmt.Errorf("rack %s would hold a majority of the voters, so losing it would stop the cluster; choose an observer in a rack without a voter", rack)
	}
	return nil
}

// setVote asks the controller to give or take a broker's vote, and waits until the quorum reports that.
func (c *Client) setVote(ctx context.Context, id int32, votes bool) error {
	v, err := c.viewQuorum(ctx)
	if err != nil {
		return err
	}
	directory, err := v.directory(id)
	if err != nil || v.votes(id) == votes {
		return err
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	what, request := fmt.Sprintf("remove broker %d from the quorum voters", id), c.removeRaftVoter
	if votes {
		what, request = fmt.Sprintf("add broker %d to the quorum voters", id), c.addRaftVoter
	}
	if err := request(ctx, what, v, id, directory); err != nil {
		return err
	}
	for ctx.Err() == nil {
		// Errors are transient: removing the leader's vote causes an election.
		if q, err := c.describeQuorum(ctx, v.from); err == nil && q.LeaderID >= 0 && q.votes(id) == votes && (votes || q.LeaderID != id) {
			return nil
		}
		_ = sleep.For(ctx, pollInterval)
	}
	return advised{context.Cause(ctx),
		what + ": the controller accepted the change, but the quorum does not show it; check `streambus cluster voters` and the controller's log"}
}

func (c *Client) addRaftVoter(ctx context.Context, what string, v quorumView, id int32, directory [16]byte) error {
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.ClusterID, req.VoterID, req.VoterDirectoryID = &v.cluster, id, directory
	req.TimeoutMillis = int32(c.o.Timeout.Milliseconds())
	for _, n := range v.nodes {
		for _, l := range n.Listeners {
			if n.NodeID == id {
				req.Listeners = append(req.Listeners, kmsg.AddRaftVoterRequestListener{Name: l.Name, Host: l.Host, Port: l.Port})
			}
		}
	}
	resp, err := req.RequestWith(ctx, v.from)
	if err != nil {
		return c.explain(what, err)
	}
	return c.responseError(what, resp.ErrorCode, resp.ErrorMessage)
}

func (c *Client) removeRaftVoter(ctx context.Context, what string, v quorumView, id int32, directory [16]byte) error {
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.ClusterID, req.VoterID, req.VoterDirectoryID = &v.cluster, id, directory
	resp, err := req.RequestWith(ctx, v.from)
	if err != nil {
		return c.explain(what, err)
	}
	return c.responseError(what, resp.ErrorCode, resp.ErrorMessage)
}

// racksOf returns the distinct racks of brokers.
func racksOf(brokers []Node) (racks []string) {
	for _, b := range brokers {
		if b.Rack != "" && !slices.Contains(racks, b.Rack) {
			racks = append(racks, b.Rack)
		}
	}
	return racks
}

// majorityRack returns the rack that holds a majority of several voters, and its voters. There may be none.
func majorityRack(brokers []Node) (rack string, voters []Node) {
	all := slices.DeleteFunc(slices.Clone(brokers), func(b Node) bool { return !b.Votes })
	for _, rack := range racksOf(all) {
		voters := slices.DeleteFunc(slices.Clone(all), func(b Node) bool { return b.Rack != rack })
		if len(all) > 1 && 2*len(voters) > len(all) {
			return rack, voters
		}
	}
	return "", nil
}

// quorumWarnings reports voters that are down, and a rack whose loss would stop the quorum.
func quorumWarnings(brokers []Node) (out []string) {
	var voters, down []Node
	for _, b := range brokers {
		if b.Votes {
			voters = append(voters, b)
			if b.State != "here" {
				down = append(down, b)
			}
		}
	}
	// successor finds a live observer, preferably in a rack in which no other broker than this one votes.
	successor := func(of Node) (best *Node, ownRack bool) {
		for i, b := range brokers {
			if b.Votes || b.State != "here" || b.Cordoned { // the controller would take the vote from it again
				continue
			}
			if b.Rack != "" && !slices.ContainsFunc(voters, func(v Node) bool { return v.ID != of.ID && v.Rack == b.Rack }) {
				return &brokers[i], true
			}
			best = cmp.Or(best, &brokers[i])
		}
		return best, false
	}
	if live := len(voters) - len(down); len(down) > 0 {
		text := fmt.Sprintf("%s down: %d of %d voters are left, and the metadata quorum needs %d.",
			upperFirst(idsOf(down).are("quorum voter")), live, len(voters), len(voters)/2+1)
		if to, ownRack := successor(down[0]); to != nil && 2*live > len(voters) && (ownRack || len(racksOf(brokers)) < 3) {
			text += fmt.Sprintf(" `streambus cluster voters move %d %d` replaces it now.", down[0].ID, to.ID)
		}
		out = append(out, text)
	}
	if rack, crowd := majorityRack(brokers); rack != "" && len(racksOf(brokers)) > 1 {
		from := crowd[len(crowd)-1]
		fix := "Only voters in three racks survive the loss of any one: start a broker in a third rack."
		if to, ownRack := successor(from); ownRack && len(racksOf(brokers)) >= 3 {
			fix = fmt.Sprintf("`streambus cluster voters move %d %d` moves a vote to rack %s.", from.ID, to.ID, to.Rack)
		}
		list, _ := idsOf(crowd).list("broker")
		out = append(out, fmt.Sprintf("Rack %s holds %d of %d quorum voters (%s): if it fails, no leader can be elected and the metadata cannot change. %s",
			rack, len(crowd), len(voters), list, fix))
	}
	return out
}

func idsOf(brokers []Node) (ids nameList) {
	for _, b := range brokers {
		ids = append(ids, fmt.Sprint(b.ID))
	}
	return ids
}

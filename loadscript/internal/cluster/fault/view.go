package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// View is a snapshot of the cluster's metadata.
type View struct {
	Brokers      []Broker // live brokers, sorted by ID
	Controller   int32    // -1: unknown
	Partitions   map[Partition]Replicas
	Coordinators map[string]int32 // by group
}

// Broker is a broker's ID and advertised address.
type Broker struct {
	ID   int32
	Addr string // host:port
}

func (b Broker) String() string { return fmt.Sprintf("broker %d (%s)", b.ID, b.Addr) }

// Partition names a partition of a topic.
type Partition struct {
	Topic string
	Index int32
}

// Replicas holds a partition's leader and ISR.
type Replicas struct {
	Leader int32 // -1 if there is none
	InSync []int32
}

// Targets holds the brokers and clients that a fault affects.
type Targets struct {
	Brokers []Broker // sorted by ID, without duplicates
	Flows   []string // clients
	Rolled  int32    // the broker that target.rolling() selected last, including here; -1 if none
	To      *Targets // the other end of the affected links; nil for all peers
}

func (v Targets) String() string {
	var words []string
	for _, b := range v.Brokers {
		words = append(words, b.String())
	}
	for _, f := range v.Flows {
		words = append(words, "client "+f)
	}
	if v.To != nil {
		return strings.Join(words, ", ") + " to " + v.To.String()
	}
	return strings.Join(words, ", ")
}

func (v Targets) addrs() (list []string) {
	for _, b := range v.Brokers {
		list = append(list, b.Addr)
	}
	return list
}

// errNoTarget means that a target does not exist now. It may exist soon.
var errNoTarget = errors.New("no target")

// Resolve resolves an injection's targets (F2).
func (v *View) Resolve(b Injection) (Targets, error) {
	rng := rand.New(rand.NewPCG(b.Seed, 0x7a46e7))
	out, err := v.find(b.Fault.Targets, b.After, rng)
	if err != nil || len(b.Fault.To) == 0 {
		return out, err
	}
	to, err := v.find(b.Fault.To, b.After, rng)
	to.Brokers = slices.DeleteFunc(to.Brokers, func(b Broker) bool { return slices.Contains(out.Brokers, b) })
	if err == nil && len(to.Brokers)+len(to.Flows) == 0 {
		err = fmt.Errorf("%w: both ends of the link are %s now", errNoTarget, out)
	}
	out.To = &to
	return out, err
}

func (v *View) find(targets []plan.Target, after int32, rng *rand.Rand) (Targets, error) {
	out := Targets{Rolled: after}
	for _, t := range targets {
		if t.Kind == "client" {
			if !slices.Contains(out.Flows, t.Flow) {
				out.Flows = append(out.Flows, t.Flow)
			}
			continue
		}
		ids, err := v.ids(t, after, rng)
		if err != nil {
			return out, err
		}
		if t.Kind == "rolling" {
			out.Rolled = ids[0]
		}
		for _, id := range ids {
			broker, err := v.broker(id, t)
			if err != nil {
				return out, err
			}
			if !slices.Contains(out.Brokers, broker) {
				out.Brokers = append(out.Brokers, broker)
			}
		}
	}
	slices.SortFunc(out.Brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	return out, nil
}

func (v *View) broker(id int32, t plan.Target) (Broker, error) {
	for _, b := range v.Brokers {
		if b.ID == id {
			return b, nil
		}
	}
	return Broker{}, fmt.Errorf("%w: %s is broker %d, which is not in the cluster now", errNoTarget, targetName(t), id)
}

// ids returns the broker IDs of one target.
func (v *View) ids(t plan.Target, after int32, rng *rand.Rand) ([]int32, error) {
	if len(v.Brokers) == 0 {
		return nil, fmt.Errorf("%w: no broker is alive", errNoTarget)
	}
	var all []int32
	for _, b := range v.Brokers {
		all = append(all, b.ID)
	}
	one := func(id int32) ([]int32, error) {
		if id < 0 {
			return nil, fmt.Errorf("%w: there is no %s now", errNoTarget, targetName(t))
		}
		return []int32{id}, nil
	}
	switch t.Kind {
	case "brokers":
		return all, nil
	case "random":
		return one(all[rng.IntN(len(all))])
	case "rolling":
		for _, id := range all { // go by ID, because the set of live brokers changes
			if id > after {
				return one(id)
			}
		}
		return one(all[0])
	case "broker":
		return one(int32(t.ID))
	case "controller":
		return one(v.Controller)
	case "coordinator":
		id, ok := v.Coordinators[t.Group]
		if !ok {
			id = -1
		}
		return one(id)
	}
	r, ok := v.Partitions[Partition{t.Topic, int32(t.Partition)}]
	if !ok {
		return nil, fmt.Errorf("%w: there is no partition %s/%d", errNoTarget, t.Topic, t.Partition)
	}
	if t.Kind == "leader" {
		return one(r.Leader)
	}
	for _, id := range r.InSync {
		if id != r.Leader && slices.Contains(all, id) {
			return one(id)
		}
	}
	return one(-1)
}

// Inspect fetches the cluster state needed to resolve a fault's targets.
func Inspect(ctx context.Context, client *kgo.Client, f *plan.Fault) (*View, error) {
	v := &View{Controller: -1, Partitions: map[Partition]Replicas{}, Coordinators: map[string]int32{}}
	meta := kmsg.NewPtrMetadataRequest()
	meta.Topics = []kmsg.MetadataRequestTopic{}
	var groups []string
	controller := false
	for _, t := range slices.Concat(f.Targets, f.To) {
		switch t.Kind {
		case "leader", "follower":
			if !slices.ContainsFunc(meta.Topics, func(o kmsg.MetadataRequestTopic) bool { return *o.Topic == t.Topic }) {
				topic := kmsg.NewMetadataRequestTopic()
				topic.Topic = &t.Topic
				meta.Topics = append(meta.Topics, topic)
			}
		case "coordinator":
			groups = append(groups, t.Group)
		case "controller":
			controller = true
		}
	}
	resp, err := queryAll(ctx, client, func() kmsg.Request { m := *meta; return &m }, func(r *kmsg.MetadataResponse) (rank int64) {
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				rank += int64(p.LeaderEpoch)
			}
		}
		return rank
	})
	if err != nil {
		return nil, fmt.Errorf("fetching metadata: %w", err)
	}
	for _, b := range resp.Brokers {
		v.Brokers = append(v.Brokers, Broker{b.NodeID, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))})
	}
	slices.SortFunc(v.Brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			v.Partitions[Partition{*t.Topic, p.Partition}] = Replicas{p.Leader, p.ISR}
		}
	}
	for _, g := range groups {
		if err := v.findCoordinator(ctx, client, g); err != nil {
			return nil, err
		}
	}
	if controller {
		v.Controller = resp.ControllerID
		if err := v.findController(ctx, client); err != nil {
			return nil, err
		}
	}
	return v, nil
}

func (v *View) findCoordinator(ctx context.Context, client *kgo.Client, group string) error {
	found := func(r *kmsg.FindCoordinatorResponse) (id int32, code int16) {
		if len(r.Coordinators) > 0 {
			return r.Coordinators[0].NodeID, r.Coordinators[0].ErrorCode
		}
		return r.NodeID, r.ErrorCode
	}
	resp, err := queryAll(ctx, client, func() kmsg.Request {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorKey, req.CoordinatorKeys = group, []string{group}
		return req
	}, func(r *kmsg.FindCoordinatorResponse) int64 {
		_, code := found(r)
		return -int64(min(max(code, -code), 1))
	})
	if err != nil {
		return fmt.Errorf("finding the coordinator of %s: %w", group, err)
	}
	if id, code := found(resp); code == 0 {
		v.Coordinators[group] = id
	}
	return nil
}

// findController asks for the quorum's leader, because under KRaft, Metadata names a random broker as the controller.
// If the cluster does not support DescribeQuorum, the value from Metadata stays.
func (v *View) findController(ctx context.Context, client *kgo.Client) error {
	resp, err := queryAll(ctx, client, func() kmsg.Request {
		req := kmsg.NewPtrDescribeQuorumRequest()
		topic := kmsg.NewDescribeQuorumRequestTopic()
		topic.Topic = "__cluster_metadata"
		topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
		req.Topics = append(req.Topics, topic)
		return req
	}, func(r *kmsg.DescribeQuorumResponse) int64 {
		if r.ErrorCode != 0 || len(r.Topics) == 0 || len(r.Topics[0].Partitions) == 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
			return -1
		}
		return int64(r.Topics[0].Partitions[0].LeaderEpoch)
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("describing the quorum: %w", err)
	case err != nil || resp.ErrorCode == kerr.UnsupportedVersion.Code || resp.ErrorCode == kerr.InvalidRequest.Code:
		return nil
	case len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0 && resp.Topics[0].Partitions[0].ErrorCode == 0:
		v.Controller = resp.Topics[0].Partitions[0].LeaderID
	default:
		v.Controller = -1 // an election is in progress
	}
	return nil
}

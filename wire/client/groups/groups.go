// Package groups looks up the groups of any Kafka cluster, whatever their types. Each type has its own request, which
// reports a group of another type as missing, so a tool that sends only some of them overlooks running applications.
package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/wire/client"
)

// Type is the rebalance protocol of a group. List may return others than those of Kafka 4.4.
type Type string

// The types of Kafka 4.4.
const (
	Classic  Type = "classic"
	Consumer Type = "consumer" // KIP-848
	Share    Type = "share"    // KIP-932
	Streams  Type = "streams"  // KIP-1071
)

// Listed is a group in a listing.
type Listed struct {
	Type         Type
	ProtocolType string // such as "consumer" or "connect"
	State        string // empty before Kafka 2.6
	Coordinator  int32
}

// HasMembers reports whether the group is known to have members.
func (g Listed) HasMembers() bool { return g.State != "" && g.State != "Empty" && g.State != "Dead" }

// IsShare reports whether the group has start offsets in place of committed offsets.
func (g Listed) IsShare() bool { return g.Type == Share }

// List returns the groups by name, and an error beside them if a broker has failed. Brokers silently omit the groups
// that the principal may not describe, and those without a coordinator.
func List(ctx context.Context, cl *kgo.Client) (all map[string]Listed, failure error) {
	all = map[string]Listed{}
	for _, shard := range cl.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		if shard.Err != nil {
			failure = cmp.Or(failure, shard.Err)
			continue
		}
		resp := shard.Resp.(*kmsg.ListGroupsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			failure = cmp.Or(failure, error(BrokerError{shard.Meta.NodeID, err}))
		}
		for _, g := range resp.Groups {
			kind := Type(strings.ToLower(g.GroupType))
			// A proxy may limit the response to a version without types.
			if protocol := Type(g.ProtocolType); kind == "" && (protocol == Share || protocol == Streams) {
				kind = protocol
			}
			all[g.Group] = Listed{cmp.Or(kind, Classic), g.ProtocolType, g.GroupState, shard.Meta.NodeID}
		}
	}
	return all, failure
}

// BrokerError is one broker's refusal to list its groups.
type BrokerError struct {
	Broker int32
	Err    error
}

func (e BrokerError) Error() string { return fmt.Sprintf("broker %d: %v", e.Broker, e.Err) }
func (e BrokerError) Unwrap() error { return e.Err }

// Group is a group as its coordinator describes it.
type Group struct {
	Name       string
	Type       Type
	State      string
	Assignor   string
	Members    []Member
	Subscribed []string // in a classic group, the topics that its members subscribe to
	Err        error    // kerr.GroupIDNotFound if there is no such group of any type
}

// Member is a member of a group.
type Member struct {
	ID         string
	InstanceID *string
	ClientID   string
	Host       string
	Assigned   kadm.TopicsSet // in a streams group, the input partitions of its active tasks
}

var errOmitted = errors.New("the coordinator's response does not mention the group")

// Describe returns an entry for each name. If a whole request fails, it returns that error too. It tries the request of
// each type in turn, because a listing needs every broker, and grows with the cluster's groups.
func Describe(ctx context.Context, cl *kgo.Client, names ...string) (all map[string]Group, failure error) {
	all = make(map[string]Group, len(names))
	missing := slices.Compact(slices.Sorted(slices.Values(names)))
	for i, describe := range describers {
		if len(missing) == 0 {
			break
		}
		described, err := describe(ctx, cl, missing)
		missing = slices.DeleteFunc(missing, func(name string) bool {
			g, ok := described[name]
			if !ok {
				g.Err = cmp.Or(err, errOmitted)
			}
			// Older brokers describe a missing group as dead. A cluster without a later request has no such groups.
			if (g.Err == nil && g.State == "Dead") || (i > 0 && client.Unsupported(g.Err)) {
				g = Group{Err: kerr.GroupIDNotFound}
			} else if !ok {
				failure = cmp.Or(failure, g.Err)
			}
			g.Name = name
			all[name] = g
			return !errors.Is(g.Err, kerr.GroupIDNotFound)
		})
	}
	return all, failure
}

// DescribeOne is Describe for one group. It returns the group's error.
func DescribeOne(ctx context.Context, cl *kgo.Client, name string) (Group, error) {
	all, _ := Describe(ctx, cl, name)
	return all[name], all[name].Err
}

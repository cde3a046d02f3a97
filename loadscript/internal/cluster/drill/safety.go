package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/wire/client"
)

// The checks that the user can waive.
const (
	WaiveTopics   = "topics"   // that the user may describe every topic; the ISRs of the visible ones are still checked
	WaiveQuorum   = "quorum"   // that every voter of the metadata quorum is up
	WaiveReplicas = "replicas" // that every topic accepts writes without one of its replicas
)

// Waivers lists them all.
var Waivers = []string{WaiveTopics, WaiveQuorum, WaiveReplicas}

// ErrUnsafe means that the cluster does not show what a safety check needs (H7), or that any restart causes an outage
// (H8). Waiting does not help.
var ErrUnsafe = errors.New("it may be unsafe to stop a broker")

// CheckAccess returns an error that wraps ErrUnsafe if no hook could run, so that the run can be refused before
// it begins. It ignores other errors, because Acquire checks everything again.
func (o *Operator) CheckAccess(ctx context.Context) error {
	cluster, err := o.connect()
	if err != nil {
		return nil
	}
	defer cluster.Close()
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	errs := []error{o.checkVisibility(ctx, cluster), o.checkQuorum(ctx, cluster), o.checkSpareReplicas(ctx, cluster)}
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return !errors.Is(err, ErrUnsafe) })...)
}

// The flags of the ACLs that the checks need.
const (
	clusterACL = "--operation describe --cluster"
	topicsACL  = "--operation describe --operation describe-configs --topic '*'"
)

// missingACL returns the error of a check that lacks an ACL.
func (o *Operator) missingACL(what, acl, waiver string) error {
	return fmt.Errorf("%w: %s. Allow it with `streambus acl create --allow %s %s` or kafka-acls, "+
		"or accept the risk of an outage with --waive %s", ErrUnsafe, what, cmp.Or(o.Client.Security.User, "USER"), acl, waiver)
}

// checkVisibility returns an error unless the metadata lists every topic.
func (o *Operator) checkVisibility(ctx context.Context, cluster *kgo.Client) error {
	if slices.Contains(o.Waived, WaiveTopics) {
		return nil
	}
	switch hidden, err := client.HiddenTopics(ctx, cluster); {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return o.missingACL("the user lacks DESCRIBE on the cluster, which shows whether an ACL hides a topic", clusterACL, WaiveTopics)
	case err != nil:
		return fmt.Errorf("checking for hidden topics (--waive %s skips this): %w", WaiveTopics, err)
	case hidden == "*":
		return o.missingACL("the user lacks DESCRIBE on topic *, so other topics may be under-replicated", topicsACL, WaiveTopics)
	case hidden != "":
		return fmt.Errorf("%w: an ACL keeps the user from describing topic %s, which may be under-replicated. Allow DESCRIBE on it, "+
			"or accept the risk of an outage with --waive %s", ErrUnsafe, hidden, WaiveTopics)
	}
	return nil
}

// checkSpareReplicas returns an error if a topic other than the run's own rejects writes while one of its replicas is
// down (H8). An operator who restarts a cluster's only broker expects that.
func (o *Operator) checkSpareReplicas(ctx context.Context, cluster *kgo.Client) error {
	if slices.Contains(o.Waived, WaiveReplicas) {
		return nil
	}
	meta, err := o.metadata(ctx, cluster)
	if err != nil || len(o.known()) == 1 {
		return err
	}
	replicas := map[string]int{} // the fewest of any partition
	for _, t := range meta.Topics {
		if t.Topic == nil || slices.Contains(o.OwnTopics, *t.Topic) {
			continue
		}
		for _, p := range t.Partitions {
			replicas[*t.Topic] = min(cmp.Or(replicas[*t.Topic], len(p.Replicas)), len(p.Replicas))
		}
	}
	var fragile []string
	for names := range slices.Chunk(slices.Sorted(maps.Keys(replicas)), topicsPerRequest) {
		minISRs, err := o.minISRs(ctx, cluster, names)
		if err != nil {
			return err
		}
		for _, name := range names {
			if least := max(minISRs[name], 1); replicas[name] <= least {
				fragile = append(fragile, fmt.Sprintf("%s (replication factor %d, min.insync.replicas %d)", name, replicas[name], least))
			}
		}
	}
	if len(fragile) == 0 {
		return nil
	}
	return fmt.Errorf("%w: a restart would cause an outage of %s without a replica to spare, such as %s. Add replicas, "+
		"or accept the outage with --waive %s",
		ErrUnsafe, text.Plural(len(fragile), "topic"), strings.Join(fragile[:min(len(fragile), 3)], ", "), WaiveReplicas)
}

const topicsPerRequest = 1000

// minISRs returns the min.insync.replicas of topics. It omits deleted ones, and with WaiveTopics those that ACLs hide.
func (o *Operator) minISRs(ctx context.Context, cluster *kgo.Client, topics []string) (map[string]int, error) {
	const key = "min.insync.replicas"
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range topics {
		req.Resources = append(req.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{key}})
	}
	resp, err := req.RequestWith(ctx, cluster)
	if err != nil {
		return nil, fmt.Errorf("describing the topics' settings: %w", err)
	}
	values := map[string]int{}
	for _, r := range resp.Resources {
		switch err := kerr.ErrorForCode(r.ErrorCode); {
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			if !slices.Contains(o.Waived, WaiveTopics) {
				return nil, o.missingACL(fmt.Sprintf("the user lacks DESCRIBE_CONFIGS on topic %s, so its %s is unknown", r.ResourceName, key),
					topicsACL, WaiveTopics)
			}
		case err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition):
			return nil, fmt.Errorf("describing the settings of topic %s: %w", r.ResourceName, err)
		}
		for _, c := range r.Configs {
			if c.Name == key && c.Value != nil {
				values[r.ResourceName], _ = strconv.Atoi(*c.Value) // the broker has validated it
			}
		}
	}
	return values, nil
}

// checkQuorum returns an error unless every voter of the metadata quorum is up and has caught up. The metadata omits
// a voter that is down, and dedicated controllers.
func (o *Operator) checkQuorum(ctx context.Context, cluster *kgo.Client) error {
	if slices.Contains(o.Waived, WaiveQuorum) {
		return nil
	}
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, cluster)
	if err != nil {
		return fmt.Errorf("fetching API versions: %w", err)
	}
	req := kmsg.NewPtrDescribeQuorumRequest()
	if !slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == req.Key() }) {
		return fmt.Errorf("%w: the brokers do not serve DescribeQuorum, as with ZooKeeper. Check the quorum yourself, and add --waive %s",
			ErrUnsafe, WaiveQuorum)
	}
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(ctx, cluster)
	switch {
	case err != nil:
		return fmt.Errorf("describing the metadata quorum: %w", err)
	case resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
		return o.missingACL("the user lacks DESCRIBE on the cluster, so a voter of the metadata quorum may be down", clusterACL, WaiveQuorum)
	case len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0:
		return fmt.Errorf("describing the metadata quorum: %w", cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the response is empty")))
	}
	return laggingVoter(resp.Topics[0].Partitions[0])
}

// maxVoterLag is how long a voter may have been silent or behind. A healthy one fetches at least twice a second.
const maxVoterLag = 3 * time.Second

// laggingVoter returns an error if the quorum has no leader, or a voter is down or behind. All timestamps are from the
// leader's clock, so the latest one stands for now. They are all -1 before version 1 of the response.
func laggingVoter(q kmsg.DescribeQuorumResponseTopicPartition) error {
	if err := kerr.ErrorForCode(q.ErrorCode); err != nil {
		return fmt.Errorf("describing the metadata quorum: %w", err)
	}
	if q.LeaderID < 0 {
		return errors.New("the metadata quorum has no leader")
	}
	now := int64(-1)
	for _, v := range slices.Concat(q.CurrentVoters, q.Observers) {
		now = max(now, v.LastFetchTimestamp)
	}
	recent := func(ms int64) bool { return ms >= 0 && now-ms <= maxVoterLag.Milliseconds() }
	for _, v := range q.CurrentVoters {
		switch {
		case v.ReplicaID == q.LeaderID:
		case now >= 0 && !recent(v.LastFetchTimestamp):
			return fmt.Errorf("voter %d of the metadata quorum is down", v.ReplicaID)
		case v.LogEndOffset < q.HighWatermark && !recent(v.LastCaughtUpTimestamp):
			return fmt.Errorf("voter %d of the metadata quorum has not caught up", v.ReplicaID)
		}
	}
	return nil
}

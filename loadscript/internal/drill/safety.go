package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/client"
)

// The checks that the user can waive.
const (
	WaiveTopics = "topics" // that the user may describe every topic; the ISRs of the visible ones are still checked
	WaiveQuorum = "quorum" // that every voter of the metadata quorum is up
)

// Waivers lists them all.
var Waivers = []string{WaiveTopics, WaiveQuorum}

// ErrCannotCheck means that the cluster does not show what a safety check needs (H7). Waiting does not help.
var ErrCannotCheck = errors.New("loadscript cannot check that a broker is safe to stop")

// CheckAccess returns an error that wraps ErrCannotCheck if no hook could run, so that the run can be refused before
// it begins. It ignores other errors, because Acquire checks everything again.
func (o *Operator) CheckAccess(ctx context.Context) error {
	cluster, err := o.connect()
	if err != nil {
		return nil
	}
	defer cluster.Close()
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	errs := []error{o.checkVisibility(ctx, cluster), o.checkQuorum(ctx, cluster)}
	return errors.Join(slices.DeleteFunc(errs, func(err error) bool { return !errors.Is(err, ErrCannotCheck) })...)
}

// missingACL returns the error of a check that lacks the DESCRIBE permission on a resource, given as flags.
func (o *Operator) missingACL(what, resource, waiver string) error {
	return fmt.Errorf("%w: %s. Allow it with `streambus acl create --allow %s --operation describe %s` or kafka-acls, "+
		"or accept the risk of an outage with --waive %s", ErrCannotCheck, what, cmp.Or(o.Client.Security.User, "USER"), resource, waiver)
}

// checkVisibility returns an error unless the metadata lists every topic.
func (o *Operator) checkVisibility(ctx context.Context, cluster *kgo.Client) error {
	if slices.Contains(o.Waived, WaiveTopics) {
		return nil
	}
	switch hidden, err := client.HiddenTopics(ctx, cluster); {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return o.missingACL("the user lacks DESCRIBE on the cluster, which shows whether an ACL hides a topic", "--cluster", WaiveTopics)
	case err != nil:
		return fmt.Errorf("checking for hidden topics (--waive %s skips this): %w", WaiveTopics, err)
	case hidden == "*":
		return o.missingACL("the user lacks DESCRIBE on topic *, so other topics may be under-replicated", "--topic '*'", WaiveTopics)
	case hidden != "":
		return fmt.Errorf("%w: an ACL keeps the user from describing topic %s, which may be under-replicated. Allow DESCRIBE on it, "+
			"or accept the risk of an outage with --waive %s", ErrCannotCheck, hidden, WaiveTopics)
	}
	return nil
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
			ErrCannotCheck, WaiveQuorum)
	}
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(ctx, cluster)
	switch {
	case err != nil:
		return fmt.Errorf("describing the metadata quorum: %w", err)
	case resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
		return o.missingACL("the user lacks DESCRIBE on the cluster, so a voter of the metadata quorum may be down", "--cluster", WaiveQuorum)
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

package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// PrepareShare configures a new share group for a flow and returns its name on the cluster. The name is unique to the
// scenario, which id identifies, because the run changes the group's settings. The group starts at the end of a topic
// that has records. Cleanup deletes the group and its settings.
func (g *Groups) PrepareShare(ctx context.Context, f *plan.Consume, id uint64, emptyTopic bool) (string, error) {
	name := fmt.Sprintf("%s-loadscript-%08x", f.Group, uint32(id>>32)^uint32(id))
	reset := plan.Config{Name: plan.OffsetResetSetting, Value: "latest"}
	if emptyTopic {
		reset.Value = "earliest" // saves a round of probes
	}
	settings := append(f.GroupSettings(), reset)
	err := g.request(func(client *kgo.Client) error {
		if err := alterGroup(ctx, client, name, kmsg.IncrementalAlterConfigOpSet, settings); err != nil {
			return fmt.Errorf("cannot configure share group %s: %w", f.Group, err)
		}
		return nil
	})
	if err == nil {
		g.created[name], g.configured[name] = true, settings
	}
	return name, err
}

// StartShareAt sets the start offsets, by partition, of a share group that has no members yet. It retries until ctx ends
// while the cluster creates or loads the topic that stores them.
func (g *Groups) StartShareAt(ctx context.Context, group, topic string, starts []int64) error {
	var offsets kadm.Offsets
	for p, at := range starts {
		offsets.AddOffset(topic, int32(p), at, -1)
	}
	for {
		altered, err := g.admin.AlterShareGroupOffsets(ctx, group, offsets)
		for _, refused := range altered[topic] {
			err = cmp.Or(err, refused)
		}
		if !kerr.IsRetriable(err) || pace.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

// CheckShare returns an error if the cluster cannot run a share_consume(…) flow. Call it before creating the topics,
// because such a cluster also refuses the settings of a dead-letter topic.
func (g *Groups) CheckShare(ctx context.Context, share *plan.Share) error {
	if err := g.request(func(client *kgo.Client) error { return checkShareGroups(ctx, client, share) }); err != nil || share.DeadLetter == nil {
		return err
	}
	brokers, err := g.admin.ListBrokers(ctx)
	if err != nil || len(brokers) == 0 {
		return err
	}
	configs, _ := g.admin.DescribeBrokerConfigs(ctx, brokers[0].NodeID) // without permission, the prefix is not checked
	for _, broker := range configs {
		for _, c := range broker.Configs {
			if name := share.DeadLetter.Name; c.Key == "errors.deadletterqueue.topic.name.prefix" && !strings.HasPrefix(name, c.MaybeValue()) {
				return fmt.Errorf("the brokers write dead letters only to topics that start with %q (%s): use dead_letter = %q",
					c.MaybeValue(), c.Key, c.MaybeValue()+name)
			}
		}
	}
	return nil
}

// request lends f a client for the requests that kadm lacks.
func (g *Groups) request(f func(*kgo.Client) error) error {
	client, err := kgo.NewClient(g.opts.Client.Opts("share-admin")...)
	if err != nil {
		return err
	}
	defer client.Close()
	return f(client)
}

// checkShareGroups returns an error if the cluster cannot run the flow.
func checkShareGroups(ctx context.Context, client *kgo.Client, share *plan.Share) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "loadscript", "1"
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return fmt.Errorf("asking whether the cluster supports share groups: %w", err)
	}
	version, level := int16(0), int16(math.MaxInt16) // a broker that does not know the feature has nothing to enable
	for _, f := range resp.SupportedFeatures {
		if f.Name == "share.version" {
			level = 0
		}
	}
	for _, k := range resp.ApiKeys {
		if k.ApiKey == kmsg.ShareFetch.Int16() {
			version = k.MaxVersion
		}
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "share.version" {
			level = f.MaxVersionLevel
		}
	}
	const raise = "raise it with `streambus cluster features set share.version=2` or kafka-features.sh"
	switch {
	case version < 1:
		return errors.New("the cluster does not support share groups, which share_consume(…) needs: use a current StreamBus, or Apache Kafka 4.2 or later")
	case level < 1:
		return errors.New("share groups are disabled, because the cluster's feature share.version is 0: " + raise)
	case level < 2 && share.DeadLetter != nil:
		return errors.New("dead_letter needs the feature share.version=2 (Apache Kafka 4.4), and the cluster has level 1: omit dead_letter, or " + raise)
	case version < 2 && share.Acquire == "record_limit":
		return errors.New(`acquire = "record_limit" needs ShareFetch version 2 (Apache Kafka 4.2), which the cluster lacks`)
	}
	return nil
}

// alterGroup sets or deletes group settings.
func alterGroup(ctx context.Context, client *kgo.Client, group string, op kmsg.IncrementalAlterConfigOp, settings []plan.Config) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, kv := range settings {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: kv.Name, Op: op, Value: &kv.Value})
	}
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return fmt.Errorf("%s (%w)", *cmp.Or(r.ErrorMessage, kmsg.StringPtr("refused")), err)
		}
	}
	return nil
}

// deleteSettings deletes the settings of the run's share groups, which outlive the groups.
func (g *Groups) deleteSettings(ctx context.Context) {
	for group, settings := range g.configured {
		delete(g.configured, group)
		if err := g.request(func(client *kgo.Client) error {
			return alterGroup(ctx, client, group, kmsg.IncrementalAlterConfigOpDelete, settings)
		}); err != nil {
			g.opts.Note("cannot delete the settings of group %s, which this run created: %v", group, err)
		}
	}
}

package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const defaultFactorKey = "default.replication.factor"

// weaknesses are what makes a cluster that works now fail more easily than it needs to.
type weaknesses struct {
	unreplicated nameList // topics with replication factor 1
	noSpare      nameList // topics whose replication factor is not above their min ISR
	belowDefault nameList // other topics with fewer replicas than default.replication.factor
	narrow       nameList // partitions in fewer racks than they could be
	unlabelled   nameList // brokers without a rack, if others have one

	defaultFactor int // 0 if unknown
}

// defaultFactor returns default.replication.factor if the caller may describe the cluster's settings, or else 0. It
// checks the permission first, because the brokers log each denial.
func defaultFactor(ctx context.Context, informant kmsg.Requestor, controller int32) int {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if !mayDescribeConfigs(ctx, informant) {
		return 0
	}
	values, _ := brokerValues(ctx, informant, controller, defaultFactorKey)
	n, _ := strconv.Atoi(deref(values[defaultFactorKey].Value, ""))
	return max(n, 1)
}

// mayDescribeConfigs reports whether the client may describe the brokers' settings. Trying it would log a denial.
func mayDescribeConfigs(ctx context.Context, informant kmsg.Requestor) bool {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, informant)
	return err == nil && resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribeConfigs) != 0
}

// findWeaknesses examines the replicas that partitions will have after the reassignments in progress.
func findWeaknesses(nodes []Node, all []kmsg.MetadataResponseTopic, running map[partitionKey]reassignment,
	settings map[string]map[string]string, defaultFactor int) weaknesses {
	w := weaknesses{defaultFactor: defaultFactor}
	if len(nodes) < 2 {
		return w
	}
	var brokers []placement.Broker
	for _, n := range nodes {
		brokers = append(brokers, placement.Broker{ID: n.ID, Rack: n.Rack, Cordoned: n.Cordoned})
	}
	racks := placement.RacksOf(brokers)
	for _, id := range racks.Unlabelled {
		w.unlabelled = append(w.unlabelled, fmt.Sprint(id))
	}
	for _, t := range all {
		topic, factor := deref(t.Topic, ""), 0
		for _, p := range t.Partitions {
			replicas := except(p.Replicas, running[partitionKey{topic, p.Partition}].removing)
			if factor == 0 || len(replicas) < factor {
				factor = len(replicas)
			}
			if racks.Narrow(replicas) {
				w.narrow = append(w.narrow, fmt.Sprintf("%s-%d", topic, p.Partition))
			}
		}
		switch least, _ := strconv.Atoi(settings[topic][minISR]); {
		case factor == 0:
		case factor == 1:
			w.unreplicated = append(w.unreplicated, topic)
		case factor <= least:
			w.noSpare = append(w.noSpare, topic)
		case factor < defaultFactor && !isInternal(topic): // internal topics have settings of their own
			w.belowDefault = append(w.belowDefault, topic)
		}
	}
	return w
}

// warnings describes the weaknesses of the topics and of the brokers' disks, with advice.
func (w weaknesses) warnings(nodes []Node, full nameList) (out []string) {
	var filling, cordoned nameList
	for _, n := range nodes {
		id := fmt.Sprint(n.ID)
		if n.Disk > placement.DefaultMaxUsage && !slices.Contains(full, id) {
			filling = append(filling, id)
		}
		if n.Cordoned && !n.Demoted {
			cordoned = append(cordoned, id)
		}
	}
	if len(filling) > 0 {
		out = append(out, fmt.Sprintf("%s more than %d%% full. Add disk space, shorten the topics' retention, or move replicas to emptier brokers with `streambus cluster balance`.",
			filling.disks(), placement.DefaultMaxUsage))
	}
	if len(w.unreplicated) > 0 {
		out = append(out, fmt.Sprintf("%s only one replica, which is lost with its broker. `streambus topic alter TOPIC --replication-factor %d` adds more.",
			w.unreplicated.have("topic"), min(3, len(nodes))))
	}
	if len(w.noSpare) > 0 {
		out = append(out, fmt.Sprintf("%s no more replicas than min.insync.replicas, so writes with acks=all fail whenever one is down. `streambus topic alter TOPIC --replication-factor N` adds more, if there are N brokers.",
			w.noSpare.have("topic")))
	}
	if len(w.belowDefault) > 0 {
		out = append(out, fmt.Sprintf("%s fewer replicas than %s. `streambus topic alter TOPIC --replication-factor %d` adds more.",
			w.belowDefault.have("topic"), defaultFactorKey, w.defaultFactor))
	}
	if len(w.unlabelled) > 0 {
		out = append(out, fmt.Sprintf("%s no rack, unlike the others, so the autopilot moves nothing for racks. Set broker.rack there, and restart.",
			w.unlabelled.have("broker")))
	} else if len(w.narrow) > 0 {
		out = append(out, fmt.Sprintf("%s several replicas in one rack and none in another, so the loss of a rack costs more than it must. `streambus cluster balance` spreads them.",
			w.narrow.have("partition")))
	}
	if len(cordoned) > 0 {
		out = append(out, fmt.Sprintf("%s cordoned, so new replicas go elsewhere. To finish decommissioning: drain, stop, unregister. To undo it: `streambus cluster uncordon ID`.",
			upperFirst(cordoned.are("broker"))))
	}
	return out
}

package mirror

import (
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	opRead, opWrite               = kmsg.ACLOperationRead, kmsg.ACLOperationWrite
	opCreate, opDelete            = kmsg.ACLOperationCreate, kmsg.ACLOperationDelete
	opDescribe, opDescribeConfigs = kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs
	opAlter, opAlterConfigs       = kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs
)

// topicOperations are those that a mirror needs on its topics sooner or later, and a cutover at the worst time.
var topicOperations = []kmsg.ACLOperation{opRead, opWrite, opDelete, opAlter, opAlterConfigs}

// Permissions returns the ACLs that a mirror's principal needs on its source or on its target. Those of a target include
// those of a source, so both clusters of a pair that switches get them.
func Permissions(o Options, principal string, target bool) (all []kafka.ACL) {
	allow := func(kind kmsg.ACLResourceType, pattern string, operations ...kmsg.ACLOperation) {
		a := kafka.ACL{Principal: principal, Host: "*", Permission: kmsg.ACLPermissionTypeAllow,
			Resource: kind, Name: pattern, Pattern: kmsg.ACLResourcePatternTypeLiteral}
		if at := strings.IndexAny(pattern, wildcards); at > 0 {
			a.Name, a.Pattern = pattern[:at], kmsg.ACLResourcePatternTypePrefixed
		} else if at == 0 {
			a.Name = "*"
		}
		for _, a.Operation = range operations {
			everything := a
			everything.Name, everything.Pattern = "*", kmsg.ACLResourcePatternTypeLiteral
			if !slices.Contains(all, a) && !slices.Contains(all, everything) {
				all = append(all, a)
			}
		}
	}
	const topic, group, cluster = kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeCluster
	const clusterName = "kafka-cluster"
	patterns := slices.Clone(o.Topics)
	if len(patterns) == 0 {
		patterns = []string{"*"}
	}
	allow(kmsg.ACLResourceTypeTransactionalId, "*", opDescribe)
	allow(cluster, clusterName, opDescribe, opDescribeConfigs)
	if !target {
		for _, pattern := range patterns {
			allow(topic, pattern, opRead, opDescribeConfigs)
		}
		allow(topic, StateTopic, opRead)
		allow(group, "*", opDescribe, opDescribeConfigs)
		return all
	}
	if o.ACLs {
		allow(cluster, clusterName, opAlter)
	}
	if o.Quotas {
		allow(cluster, clusterName, opAlterConfigs)
	}
	for _, pattern := range append(patterns, oldCopyPrefix+"*") {
		allow(topic, pattern, opCreate)
		allow(topic, pattern, topicOperations...)
	}
	allow(topic, StateTopic, opCreate, opRead, opWrite)
	allow(group, "*", opRead, opDelete, opAlterConfigs)
	allow(kmsg.ACLResourceTypeTransactionalId, mirrorID, opWrite)
	return all
}

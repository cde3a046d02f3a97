package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// HiddenTopics returns a pattern of topic names that the principal may not describe: "*", "orders" or "orders-*". It
// returns "" if the principal may describe every topic. A Metadata response omits the others silently, so a safety
// check must call this before it trusts one.
func HiddenTopics(ctx context.Context, cluster kmsg.Requestor) (pattern string, err error) {
	patterns, err := HiddenTopicsWithPrefix(ctx, cluster, "")
	if len(patterns) == 0 {
		return "", err
	}
	return patterns[0], err
}

// HiddenTopicsWithPrefix returns every such pattern among the topic names that begin with a prefix.
//
// The brokers decide, because a client cannot know its principal or its groups. They are asked about a name that only
// an ACL for the whole prefix matches, and about a name for each ACL: a DENY hides topics in spite of a wildcard, and with
// allow.everyone.if.no.acl.found, so does another user's ALLOW. Listing the ACLs needs DESCRIBE on the cluster; without
// it, the error wraps kerr.ClusterAuthorizationFailed.
func HiddenTopicsWithPrefix(ctx context.Context, cluster kmsg.Requestor, prefix string) (patterns []string, err error) {
	return hidden(ctx, cluster, kmsg.ACLResourceTypeTopic, prefix, func(names []string) (denied []string, err error) {
		req := kmsg.NewPtrMetadataRequest()
		req.AllowAutoTopicCreation = false
		for _, name := range names {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		resp, err := req.RequestWith(ctx, cluster)
		if err != nil {
			return nil, fmt.Errorf("fetching metadata: %w", err)
		}
		for _, t := range resp.Topics {
			if t.Topic != nil && t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				denied = append(denied, *t.Topic)
			}
		}
		return denied, nil
	})
}

// HiddenTransactionalIDs is HiddenTopicsWithPrefix for the transactional IDs that ListTransactions omits. The caller passes
// any one broker, which authorizes an ID before it checks that it is the coordinator. A client would send FindCoordinator
// first, which makes Kafka create __transaction_state.
func HiddenTransactionalIDs(ctx context.Context, broker kmsg.Requestor) (patterns []string, err error) {
	return hidden(ctx, broker, kmsg.ACLResourceTypeTransactionalId, "", func(names []string) (denied []string, err error) {
		req := kmsg.NewPtrDescribeTransactionsRequest()
		req.TransactionalIDs = names
		resp, err := req.RequestWith(ctx, broker)
		if err != nil {
			return nil, fmt.Errorf("describing transactions: %w", err)
		}
		for _, t := range resp.TransactionStates {
			if t.ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code {
				denied = append(denied, t.TransactionalID)
			}
		}
		return denied, nil
	})
}

const (
	probeSuffix      = "-acl-probe"
	probesPerRequest = 1000
)

// hidden returns the patterns within a prefix for which describe reports a denied name.
func hidden(ctx context.Context, cluster kmsg.Requestor, kind kmsg.ACLResourceType, prefix string,
	describe func(names []string) (denied []string, err error)) (patterns []string, err error) {
	// No longer prefix matches both names.
	denied, err := describe([]string{prefix + "0" + probeSuffix, prefix + "z" + probeSuffix})
	if err != nil {
		return nil, err
	}
	if len(denied) > 0 {
		return []string{prefix + "*"}, nil
	}
	probes, err := aclProbes(ctx, cluster, kind, prefix)
	if err != nil {
		return nil, fmt.Errorf("listing the ACLs: %w", err)
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(probes)), probesPerRequest) {
		if denied, err = describe(names); err != nil {
			return nil, err
		}
		for _, name := range denied {
			patterns = append(patterns, probes[name])
		}
	}
	slices.Sort(patterns)
	return patterns, nil
}

// aclProbes returns each pattern within a prefix that has an ACL, keyed by a name that stands for all of its names.
func aclProbes(ctx context.Context, cluster kmsg.Requestor, kind kmsg.ACLResourceType, prefix string) (map[string]string, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kind, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, cluster)
	if err != nil || resp.ErrorCode == kerr.SecurityDisabled.Code {
		return nil, err
	}
	probes := map[string]string{}
	for _, r := range resp.Resources {
		switch {
		case !strings.HasPrefix(r.ResourceName, prefix):
		case r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed:
			probes[r.ResourceName+probeSuffix] = r.ResourceName + "*"
		case r.ResourceName != "*":
			probes[r.ResourceName] = r.ResourceName
		}
	}
	return probes, kerr.ErrorForCode(resp.ErrorCode)
}

package client

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// HiddenTopics returns a pattern of topic names that the principal may not describe: "*", "orders" or "orders-*". It
// returns "" if the principal may describe every topic. A Metadata response omits the others silently, so a safety
// check must call this before it trusts one.
//
// The brokers decide, because a client cannot know its principal or its groups. They are asked about a name that only
// a wildcard ACL matches, and about a name for each ACL: a DENY hides topics in spite of a wildcard, and with
// allow.everyone.if.no.acl.found, so does another user's ALLOW. Listing the ACLs needs DESCRIBE on the cluster; without
// it, the error wraps kerr.ClusterAuthorizationFailed.
func HiddenTopics(ctx context.Context, cluster kmsg.Requestor) (pattern string, err error) {
	// No prefix matches both names.
	pattern, err = firstDenied(ctx, cluster, []topicProbe{{"0" + probeSuffix, "*"}, {"z" + probeSuffix, "*"}})
	if pattern != "" || err != nil {
		return pattern, err
	}
	probes, err := aclProbes(ctx, cluster)
	if err != nil {
		return "", fmt.Errorf("listing the ACLs of topics: %w", err)
	}
	return firstDenied(ctx, cluster, probes)
}

// topicProbe is a topic name that stands for all names of a pattern.
type topicProbe struct{ name, pattern string }

const (
	probeSuffix      = "-acl-probe"
	probesPerRequest = 1000
)

// aclProbes returns a probe for each topic pattern that has an ACL.
func aclProbes(ctx context.Context, cluster kmsg.Requestor) (probes []topicProbe, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, cluster)
	if err != nil || resp.ErrorCode == kerr.SecurityDisabled.Code {
		return nil, err
	}
	for _, r := range resp.Resources {
		if r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
			probes = append(probes, topicProbe{r.ResourceName + probeSuffix, r.ResourceName + "*"})
		} else if r.ResourceName != "*" {
			probes = append(probes, topicProbe{r.ResourceName, r.ResourceName})
		}
	}
	return probes, kerr.ErrorForCode(resp.ErrorCode)
}

// firstDenied returns the pattern of a probe that the principal may not describe, or "". It creates no topic.
func firstDenied(ctx context.Context, cluster kmsg.Requestor, probes []topicProbe) (pattern string, err error) {
	for some := range slices.Chunk(probes, probesPerRequest) {
		req, patterns := kmsg.NewPtrMetadataRequest(), map[string]string{}
		for _, p := range some {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &p.name})
			patterns[p.name] = p.pattern
		}
		resp, err := req.RequestWith(ctx, cluster)
		if err != nil {
			return "", fmt.Errorf("fetching metadata: %w", err)
		}
		for _, t := range resp.Topics {
			if t.Topic != nil && t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				return patterns[*t.Topic], nil
			}
		}
	}
	return "", nil
}

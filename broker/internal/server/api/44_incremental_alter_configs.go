package api

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/tier/status"
	"github.com/streambus/streambus/wire"
)

// errList means that a list setting's current value could not be read.
var errList = errors.New("cannot append to or subtract from the list")

// incrementalAlterConfigs changes individual dynamic settings. Each resource changes atomically, one after another.
func incrementalAlterConfigs(r *request) (listen.Pending, error) {
	var req wire.IncrementalAlterConfigsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	times := map[topics.Resource]int{}
	for _, in := range req.Resources {
		times[resourceOf(in.ResourceType, in.ResourceName)]++
	}

	resp := new(wire.IncrementalAlterConfigsResponse)
	for _, in := range req.Resources {
		to := resourceOf(in.ResourceType, in.ResourceName)
		err := errResourceTwice
		if denied := r.authorizeConfig(acl.AlterConfigs, to); times[to] == 1 && denied != nil {
			err = denied
		} else if times[to] == 1 && in.ResourceType == status.ResourceType {
			err = claimBucket(r, in.Configs, req.ValidateOnly)
		} else if times[to] == 1 {
			err = incrementalAlterOne(r, to, in.Configs, req.ValidateOnly)
		}
		resp.Responses = append(resp.Responses, wire.IncrementalAlterConfigsResponseResource{
			ErrorCode: r.s.codeOf(err), ErrorMessage: message(err), ResourceType: in.ResourceType, ResourceName: in.ResourceName,
		})
	}
	return r.respond(resp), nil
}

func incrementalAlterOne(r *request, to topics.Resource, configs []wire.IncrementalAlterConfigsRequestConfig, validateOnly bool) error {
	changes := make([]config.Change, len(configs))
	deadLetterTopic := ""
	for i, c := range configs {
		changes[i] = config.Change{Name: c.Name, Op: config.Op(c.ConfigOperation), Value: c.Value}
		if c.Name == topics.DeadLetterTopic && changes[i].Op == config.OpSet {
			deadLetterTopic = deref(c.Value)
		}
	}

	if err := checkOwnDeadLetterTopic(r, to, deadLetterTopic); err != nil {
		return err
	}
	lists, err := remoteLists(r, to, changes)
	if err != nil {
		return err
	}
	return alterAndAudit(r, to, validateOnly, func() error {
		return r.s.Topics.Configs.IncrementalAlter(r.ctx, to, lists, changes, validateOnly)
	})
}

// remoteLists fetches from another broker the static values of the list settings to append to or subtract from. Dynamic
// values are known locally.
func remoteLists(r *request, of topics.Resource, changes []config.Change) (map[string]string, error) {
	id, other := otherBroker(r.s, of)
	if !other {
		return nil, nil
	}

	dynamic, err := r.s.Topics.Configs.Describe(of, nil)
	if err != nil {
		return nil, err
	}
	one := wire.DescribeConfigsRequestResource{ResourceType: int8(of.Kind), ResourceName: of.Name}
	for _, c := range changes {
		known := slices.ContainsFunc(dynamic, func(e config.Entry) bool { return e.Name == c.Name })
		if !known && (c.Op == config.OpAppend || c.Op == config.OpSubtract) {
			one.ConfigurationKeys = append(one.ConfigurationKeys, c.Name)
		}
	}
	if len(one.ConfigurationKeys) == 0 {
		return nil, nil
	}

	const version = 4
	var got wire.DescribeConfigsResponse
	if err := askBroker(r.ctx, r, id, version,
		&wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResource{one}}, &got); err != nil {
		return nil, fmt.Errorf("%w: %w; set the whole list instead", errList, err)
	}

	lists := map[string]string{}
	for _, result := range got.Results {
		if result.ErrorCode != wire.CodeNone {
			return nil, fmt.Errorf("%w: broker %d returned %v; set the whole list instead", errList, id, result.ErrorCode)
		}
		for _, setting := range result.Configs {
			if setting.Value != nil && slices.Contains(one.ConfigurationKeys, setting.Name) {
				lists[setting.Name] = *setting.Value
			}
		}
	}
	return lists, nil
}

func retryIncrementalAlterConfigs(req, partial wire.Message) mergeFunc {
	return retryItems(&req.(*wire.IncrementalAlterConfigsRequest).Resources, partial.(*wire.IncrementalAlterConfigsResponse),
		func(m *wire.IncrementalAlterConfigsResponse) []wire.IncrementalAlterConfigsResponseResource {
			return m.Responses
		},
		func(p wire.IncrementalAlterConfigsResponseResource) wire.ErrorCode { return p.ErrorCode })
}

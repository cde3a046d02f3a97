package api

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// alterConfigs replaces each resource's dynamic settings. Each resource changes atomically, one after another.
func alterConfigs(r *request) (listen.Pending, error) {
	var req wire.AlterConfigsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	times := map[topics.Resource]int{}
	for _, in := range req.Resources {
		times[resourceOf(in.ResourceType, in.ResourceName)]++
	}

	resp := new(wire.AlterConfigsResponse)
	for _, in := range req.Resources {
		to := resourceOf(in.ResourceType, in.ResourceName)
		err := errResourceTwice
		if denied := r.authorizeConfig(acl.AlterConfigs, to); times[to] == 1 && denied != nil {
			err = denied
		} else if times[to] == 1 {
			err = alterOne(r, to, in.Configs, req.ValidateOnly)
		}
		resp.Responses = append(resp.Responses, wire.AlterConfigsResponseResource{
			ErrorCode: r.s.codeOf(err), ErrorMessage: message(err), ResourceType: in.ResourceType, ResourceName: in.ResourceName,
		})
	}
	return r.respond(resp), nil
}

func alterOne(r *request, to topics.Resource, configs []wire.AlterConfigsRequestConfig, validateOnly bool) error {
	next := map[string]*string{}
	for _, c := range configs {
		if _, ok := next[c.Name]; ok {
			return fmt.Errorf("%w: %s", errSettingTwice, c.Name)
		}
		next[c.Name] = c.Value
	}
	if err := checkOwnDeadLetterTopic(r, to, deref(next[topics.DeadLetterTopic])); err != nil {
		return err
	}
	return alterAndAudit(r, to, validateOnly, func() error { return r.s.Topics.Configs.Alter(r.ctx, to, next, validateOnly) })
}

func resourceOf(kind int8, name string) topics.Resource {
	return topics.Resource{Kind: topics.ResourceKind(kind), Name: name}
}

// alterAndAudit calls alter, and logs the old and new values with secrets masked.
func alterAndAudit(r *request, to topics.Resource, validateOnly bool, alter func() error) error {
	if validateOnly {
		return alter()
	}
	old, _ := r.s.Topics.Configs.Describe(to, nil) // If Describe fails, alter reports the error.
	if err := alter(); err != nil {
		return err
	}
	now, _ := r.s.Topics.Configs.Describe(to, nil)

	before, after := map[string]string{}, map[string]string{}
	for _, e := range old {
		before[e.Name] = settingText(e)
	}
	var changes []string
	for _, e := range now {
		after[e.Name] = settingText(e)
		if was, ok := before[e.Name]; !ok || was != after[e.Name] {
			changes = append(changes, fmt.Sprintf("%s=%s (was %s)", e.Name, after[e.Name], cmp.Or(was, "not set")))
		}
	}
	for _, e := range old {
		if _, ok := after[e.Name]; !ok {
			changes = append(changes, fmt.Sprintf("%s is not set (was %s)", e.Name, before[e.Name]))
		}
	}

	r.auditChange("settings altered", "kind", to.Kind.String(), "name", to.Name, "settings", strings.Join(changes, ", "))
	return nil
}

func settingText(e config.Entry) string {
	switch {
	case e.Sensitive:
		return "[hidden]"
	case e.Value == nil:
		return "none"
	}
	return *e.Value
}

func retryAlterConfigs(req, partial wire.Message) mergeFunc {
	return retryItems(&req.(*wire.AlterConfigsRequest).Resources, partial.(*wire.AlterConfigsResponse),
		func(m *wire.AlterConfigsResponse) []wire.AlterConfigsResponseResource { return m.Responses },
		func(p wire.AlterConfigsResponseResource) wire.ErrorCode { return p.ErrorCode })
}

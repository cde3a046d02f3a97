package kafka

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Config is one setting of a resource.
type Config = kmsg.DescribeConfigsResponseResourceConfig

// Described is the settings of one resource, or the reason why the broker has not described it.
type Described struct {
	Configs []Config
	Err     error
}

// ConfigQuery selects settings of resources of one type.
type ConfigQuery struct {
	Type                    kmsg.ConfigResourceType
	Keys                    []string // Nil selects all settings.
	Synonyms, Documentation bool
}

// Describe returns a result for each name. The error is that of the whole request.
func (q ConfigQuery) Describe(ctx context.Context, via kmsg.Requestor, names ...string) (map[string]Described, error) {
	req, all := kmsg.NewPtrDescribeConfigsRequest(), map[string]Described{}
	req.IncludeSynonyms, req.IncludeDocumentation = q.Synonyms, q.Documentation
	for _, name := range names {
		req.Resources = append(req.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: q.Type, ResourceName: name, ConfigNames: q.Keys})
		all[name] = Described{Err: ErrOmitted}
	}
	resp, err := req.RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		for i, c := range r.Configs {
			// Version 0 has no sources, and tells only whether a value is the default.
			if resp.Version == 0 && !c.IsDefault && q.Type == kmsg.ConfigResourceTypeTopic {
				r.Configs[i].Source = kmsg.ConfigSourceDynamicTopicConfig
			}
		}
		all[r.ResourceName] = Described{r.Configs, Error(r.ErrorCode, r.ErrorMessage)}
	}
	return all, nil
}

// DescribeOne is Describe for one resource.
func (q ConfigQuery) DescribeOne(ctx context.Context, via kmsg.Requestor, name string) ([]Config, error) {
	all, err := q.Describe(ctx, via, name)
	return all[name].Configs, cmp.Or(err, all[name].Err)
}

// Change is one operation on one setting.
type Change = kmsg.IncrementalAlterConfigsRequestResourceConfig

// Changes returns the operations that set some settings, in the order of their names, and then delete others.
func Changes(set map[string]string, unset ...string) (all []Change) {
	for _, key := range slices.Sorted(maps.Keys(set)) {
		all = append(all, Change{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: new(set[key])})
	}
	for _, key := range unset {
		all = append(all, Change{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	return all
}

// ConfigUpdate changes settings of resources of one type. Each resource changes atomically.
type ConfigUpdate struct {
	Type         kmsg.ConfigResourceType
	ValidateOnly bool
}

// Alter returns an error or nil for each name. The second error is that of the whole request.
func (u ConfigUpdate) Alter(ctx context.Context, via kmsg.Requestor, changes map[string][]Change) (map[string]error, error) {
	req, all := kmsg.NewPtrIncrementalAlterConfigsRequest(), map[string]error{}
	req.ValidateOnly = u.ValidateOnly
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		req.Resources = append(req.Resources,
			kmsg.IncrementalAlterConfigsRequestResource{ResourceType: u.Type, ResourceName: name, Configs: changes[name]})
		all[name] = ErrOmitted
	}
	resp, err := req.RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		all[r.ResourceName] = Error(r.ErrorCode, r.ErrorMessage)
	}
	return all, nil
}

// AlterOne is Alter for one resource.
func (u ConfigUpdate) AlterOne(ctx context.Context, via kmsg.Requestor, name string, changes ...Change) error {
	all, err := u.Alter(ctx, via, map[string][]Change{name: changes})
	return cmp.Or(err, all[name])
}

package api

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/base/setaside"
	planner "github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/tier/status"
	"github.com/streambus/streambus/wire"
)

// describeConfigs describes the settings of each resource. It also serves StreamBus's own resource types, through which
// the commands read the bucket's status, set-aside copies and the results of replica verification.
func describeConfigs(r *request) (listen.Pending, error) {
	var req wire.DescribeConfigsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	r.catchUp()
	req.Resources = distinct(req.Resources, settingsKeyOf)
	resp := new(wire.DescribeConfigsResponse)
	remote := map[int]int32{} // maps a result's index to the other broker that must describe it
	lists := settingLists{byHash: map[[sha256.Size]byte][]wire.DescribeConfigsResponseConfig{}}
	bytesPerSetting := settingBytes
	if req.IncludeDocumentation {
		bytesPerSetting *= 2
	}

	for _, in := range req.Resources {
		out := wire.DescribeConfigsResponseResult{ResourceType: in.ResourceType, ResourceName: in.ResourceName}
		var entries []config.Entry
		of := resourceOf(in.ResourceType, in.ResourceName)

		// Whether a problem affects stopping this broker reveals no setting, so that key alone needs only Describe.
		operation := acl.DescribeConfigs
		stopCheck := slices.Equal(in.ConfigurationKeys, []string{problem.AffectsStopKey}) &&
			of.Kind == topics.BrokerResource && of.Name == strconv.Itoa(int(r.s.NodeID))
		if stopCheck {
			operation = acl.Describe
		}
		err := r.authorizeConfig(operation, of)

		// described counts the settings for which memory is reserved. Another broker may return all that are defined.
		described := 0
		if id, other := otherBroker(r.s, of); err == nil && other {
			remote[len(resp.Results)] = id
			described = len(config.Defs)
		} else if err == nil && stopCheck {
			entries = describeJSON(problem.AffectsStopKey, r.s.problemsAffectStop, in.ConfigurationKeys)
			described = len(entries)
		} else if err == nil && in.ResourceType == status.ResourceType {
			entries = describeBucket(r.s.Bucket)
			described = len(entries)
		} else if err == nil && in.ResourceType == setaside.ResourceType {
			entries = describeCopies(r, in)
			described = len(entries)
		} else if err == nil && isVerification(in) {
			entries, err = describeVerification(r, in)
			described = len(entries)
		} else if err == nil {
			entries, err = r.s.Topics.Configs.Describe(of, in.ConfigurationKeys)
			if err == nil && of.Kind == topics.BrokerResource && of.Name != "" {
				entries = append(entries, describeCapacity(r.s.Disk, in.ConfigurationKeys)...)
				entries = append(entries, describeJSON(problem.Key, r.s.Problems, in.ConfigurationKeys)...)
				entries = append(entries, describeJSON(problem.AutopilotKey, r.s.Autopilot, in.ConfigurationKeys)...)
			}
			described = len(entries)
		}

		out.ErrorCode, out.ErrorMessage = r.s.codeOf(err), message(err)
		out.Configs = slices.Grow(lists.spare, len(entries))
		lists.spare = nil
		for _, e := range entries {
			// Tools find the schema registry by this setting, so it shows the actual URL.
			if actual := r.s.WebURL.Load(); actual != nil && e.Name == "web.listeners" {
				e.Value = actual
			}
			out.Configs = append(out.Configs, settingOf(e, &req))
		}

		// A list that is shared with an earlier result needs no memory of its own.
		if lists.share(&out, r.version) {
			described = 0
		}
		if err := r.reserve(described * bytesPerSetting); err != nil {
			return nil, err
		}
		resp.Results = append(resp.Results, out)
	}

	if len(remote) == 0 {
		r.memory.sharedArrays = lists.sharedBytes
		return r.respond(resp), nil
	}

	// The other brokers are asked once the response is awaited. A broker that does not respond fails only its own
	// result.
	return r.respondLater(func() bool { return false }, func(ctx context.Context) (wire.Message, error) {
		for at, id := range remote {
			out := &resp.Results[at]
			ask := req
			ask.Resources = req.Resources[at : at+1]
			var got wire.DescribeConfigsResponse
			if err := askBroker(ctx, r, id, r.version, &ask, &got); err != nil {
				out.ErrorCode, out.ErrorMessage = wire.CodeRequestTimedOut, message(err)
			} else if len(got.Results) == 1 {
				*out = got.Results[0]
			}
		}
		return resp, nil
	}), nil
}

// settingLists lets the results of one response share equal lists of settings. Tools describe all topics in one request,
// and most topics have the same settings.
type settingLists struct {
	byHash      map[[sha256.Size]byte][]wire.DescribeConfigsResponseConfig
	spare       []wire.DescribeConfigsResponseConfig // the memory of the last list that share has replaced
	encoded     []byte
	sharedBytes int
}

// share replaces a result's settings with an equal list of an earlier result, and reports whether there is one.
func (l *settingLists) share(out *wire.DescribeConfigsResponseResult, version int16) bool {
	if len(out.Configs) == 0 {
		return false
	}
	single := &wire.DescribeConfigsResponse{Results: []wire.DescribeConfigsResponseResult{{Configs: out.Configs}}}
	l.encoded = wire.Append(l.encoded[:0], single, version)
	hash := sha256.Sum256(l.encoded)
	earlier, ok := l.byHash[hash]
	if !ok {
		l.byHash[hash] = out.Configs
		return false
	}
	l.spare = out.Configs[:0]
	out.Configs = earlier
	l.sharedBytes += wire.Measure(single, version).Arrays
	return true
}

func (s *Server) problemsAffectStop() bool {
	return s.Problems != nil && slices.ContainsFunc(s.Problems(), problem.Problem.AffectsStop)
}

// describeCapacity returns the entry that the commands' planner needs, if it is among the keys.
func describeCapacity(d Disk, keys []string) []config.Entry {
	if d.MaxReplicas == nil || !slices.Contains(keys, planner.MaxReplicasKey) {
		return nil
	}
	return []config.Entry{{Def: &config.Def{Name: planner.MaxReplicasKey, Kind: config.Int},
		Value: new(strconv.Itoa(d.MaxReplicas())), Origin: config.FromDefault, ReadOnly: true}}
}

// describeJSON returns an entry of package problem, if it is among the keys.
func describeJSON[T any](key string, value func() T, keys []string) []config.Entry {
	if value == nil || !slices.Contains(keys, key) {
		return nil
	}
	text, _ := json.Marshal(value()) // The types of package problem always marshal.
	return []config.Entry{{Def: &config.Def{Name: key}, Value: new(string(text)), Origin: config.FromDefault, ReadOnly: true}}
}

// settingsKey identifies a requested resource and its keys.
type settingsKey struct {
	of    topics.Resource
	names string
}

func settingsKeyOf(in wire.DescribeConfigsRequestResource) settingsKey {
	return settingsKey{resourceOf(in.ResourceType, in.ResourceName), strings.Join(in.ConfigurationKeys, "\x00")}
}

// otherBroker reports whether the resource is another broker. Only that broker knows its static configuration.
func otherBroker(s *Server, of topics.Resource) (id int32, other bool) {
	n, err := strconv.ParseInt(of.Name, 10, 32)
	if of.Kind != topics.BrokerResource || err != nil || int32(n) == s.NodeID {
		return 0, false
	}
	return int32(n), s.Store.Image().Registered[int32(n)] != nil
}

// authorizeConfig authorizes describing or altering a resource's settings. Broker settings use the cluster resource.
func (c *caller) authorizeConfig(o acl.Op, of topics.Resource) error {
	switch of.Kind {
	case topics.TopicResource:
		return c.authorize(o, acl.Topic, of.Name)
	case topics.GroupResource:
		return c.authorize(o, acl.Group, of.Name)
	}
	return c.authorizeCluster(o)
}

// settingOf converts one setting, with the details that the request asks for.
func settingOf(e config.Entry, req *wire.DescribeConfigsRequest) wire.DescribeConfigsResponseConfig {
	out := wire.DescribeConfigsResponseConfig{
		Name: e.Name, Value: e.Value, ReadOnly: e.ReadOnly, ConfigSource: int8(e.Origin), IsSensitive: e.Sensitive, ConfigType: e.WireType(),
	}
	if req.IncludeSynonyms {
		for _, s := range e.Synonyms {
			out.Synonyms = append(out.Synonyms, wire.DescribeConfigsResponseSynonym{Name: s.Name, Value: s.Value, Source: int8(s.Origin)})
		}
	}
	if req.IncludeDocumentation {
		doc := e.Documentation()
		out.Documentation = &doc
	}
	return out
}

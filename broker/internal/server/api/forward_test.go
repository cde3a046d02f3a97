package api

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// The next controller gets exactly the items that the previous one left unfinished.
func TestForwardRetriesUnfinishedItems(t *testing.T) {
	f := newFixture(t)
	const version = 7
	topic := func(name string, code wire.ErrorCode) wire.CreateTopicsResponseTopic {
		return wire.CreateTopicsResponseTopic{Name: name, ErrorCode: code, Configs: []wire.CreateTopicsResponseConfig{}}
	}
	var ask wire.CreateTopicsRequest
	for _, name := range []string{"a", "b", "c", "d"} {
		ask.Topics = append(ask.Topics, wire.CreateTopicsRequestTopic{Name: name, NumPartitions: 1, ReplicationFactor: 1})
	}
	frame := listen.NewRequestBuffer(frameOf(version, &ask))
	defer frame.Release()
	_, body, err := wire.DecodeRequestHeader(frame.Body)
	if err != nil {
		t.Fatal(err)
	}
	who := f.session.(*session).caller
	who.key = wire.KeyCreateTopics
	r := &request{caller: who, ctx: t.Context(), s: f.Server, version: version, body: body, buffer: frame}
	lost := errors.New("no controller")
	type attempt struct {
		requested string // topic names
		repeat    bool
		results   []wire.CreateTopicsResponseTopic // nil: time out
	}
	for name, c := range map[string]struct {
		partial  wire.Message
		attempts []attempt
		want     []wire.ErrorCode
	}{
		"three controllers": {nil, []attempt{
			{"abcd", false, []wire.CreateTopicsResponseTopic{topic("a", wire.CodeNone),
				topic("b", wire.CodeNotController), topic("c", wire.CodeTopicAlreadyExists), topic("d", wire.CodeNotController)}},
			{"bd", false, []wire.CreateTopicsResponseTopic{topic("b", wire.CodeTopicAlreadyExists), topic("d", wire.CodeNotController)}},
			{"d", false, []wire.CreateTopicsResponseTopic{topic("d", wire.CodeNone)}},
		}, []wire.ErrorCode{wire.CodeNone, wire.CodeTopicAlreadyExists, wire.CodeTopicAlreadyExists, wire.CodeNone}},
		"started on this broker": {&wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopic{
			topic("a", wire.CodeNone), topic("b", wire.CodeNone), topic("c", wire.CodeNone), topic("d", wire.CodeNotController)}}, []attempt{
			{"d", false, []wire.CreateTopicsResponseTopic{topic("d", wire.CodeNone)}},
		}, make([]wire.ErrorCode, 4)},
		"a controller fails before responding": {nil, []attempt{
			{"abcd", false, []wire.CreateTopicsResponseTopic{topic("a", wire.CodeTopicAlreadyExists),
				topic("b", wire.CodeNotController), topic("c", wire.CodeNone), topic("d", wire.CodeNone)}},
			{"b", true, []wire.CreateTopicsResponseTopic{topic("b", wire.CodeTopicAlreadyExists)}},
		}, []wire.ErrorCode{wire.CodeTopicAlreadyExists, wire.CodeRequestTimedOut, wire.CodeNone, wire.CodeNone}},
		"no next controller": {nil, []attempt{
			{"abcd", false, []wire.CreateTopicsResponseTopic{topic("a", wire.CodeNone), topic("b", wire.CodeNone),
				topic("c", wire.CodeNone), topic("d", wire.CodeNotController)}},
			{"d", false, nil},
		}, []wire.ErrorCode{wire.CodeNone, wire.CodeNone, wire.CodeNone, wire.CodeNotController}},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := forwardWithRetry(t.Context(), r, c.partial, func(body []byte) ([]byte, bool, error) {
				h, body, err := wire.DecodeRequestHeader(body)
				var ask wire.CreateTopicsRequest
				if err := errors.Join(err, wire.Decode(&ask, h.Version, body)); err != nil || len(c.attempts) == 0 {
					t.Fatalf("%v; %+v", err, ask)
				}
				now, names := c.attempts[0], ""
				c.attempts = c.attempts[1:]
				for _, one := range ask.Topics {
					names += one.Name
				}
				if names != now.requested {
					t.Errorf("requested topics %s, want %s", names, now.requested)
				}
				if now.results == nil {
					return nil, false, lost
				}
				return wire.AppendResponseFrame(nil, h.CorrelationID, &wire.CreateTopicsResponse{Topics: now.results},
					version)[wire.SizePrefixBytes:], now.repeat, nil
			})
			if err != nil || len(c.attempts) > 0 {
				t.Fatalf("%v; %d attempts were not made", err, len(c.attempts))
			}
			for i, one := range got.(*wire.CreateTopicsResponse).Topics {
				if one.Name != ask.Topics[i].Name || one.ErrorCode != c.want[i] {
					t.Errorf("%s: %v, want %v", one.Name, one.ErrorCode, c.want[i])
				}
			}
		})
	}
	if _, err := forwardWithRetry(t.Context(), r, nil,
		func([]byte) ([]byte, bool, error) { return nil, false, lost }); !errors.Is(err, lost) {
		t.Error(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	none := &wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopic{{}, {}, {}, {ErrorCode: wire.CodeNotController}}}
	if got, err := forwardWithRetry(ended, r, none,
		func([]byte) ([]byte, bool, error) { return nil, false, lost }); err != nil || got != wire.Message(none) {
		t.Errorf("%+v, %v", got, err)
	}
}

func each[S, T any](all []S, f func(S) T) (out []T) {
	for _, s := range all {
		out = append(out, f(s))
	}
	return out
}

// TestRetryRules leaves each kind of request half applied, or not applied if it is atomic.
func TestRetryRules(t *testing.T) {
	type codes = []wire.ErrorCode
	const done, open, later = wire.CodeNone, wire.CodeNotController, wire.CodePolicyViolation
	tried := map[wire.Key]bool{}
	for _, c := range []struct {
		ask      func(names []string) wire.Message
		response func(codes) wire.Message
	}{
		{func(n []string) wire.Message {
			return &wire.CreateTopicsRequest{Topics: each(n,
				func(n string) wire.CreateTopicsRequestTopic { return wire.CreateTopicsRequestTopic{Name: n} })}
		}, func(c codes) wire.Message {
			return &wire.CreateTopicsResponse{Topics: each(c, func(c wire.ErrorCode) wire.CreateTopicsResponseTopic {
				return wire.CreateTopicsResponseTopic{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message { return &wire.DeleteTopicsRequest{TopicNames: n} }, func(c codes) wire.Message {
			return &wire.DeleteTopicsResponse{Topics: each(c, func(c wire.ErrorCode) wire.DeleteTopicsResponseTopic {
				return wire.DeleteTopicsResponseTopic{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message {
			return &wire.DeleteTopicsRequest{Topics: each(n,
				func(n string) wire.DeleteTopicsRequestTopic { return wire.DeleteTopicsRequestTopic{Name: &n} })}
		}, func(c codes) wire.Message {
			return &wire.DeleteTopicsResponse{Topics: each(c, func(c wire.ErrorCode) wire.DeleteTopicsResponseTopic {
				return wire.DeleteTopicsResponseTopic{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message {
			return &wire.CreatePartitionsRequest{Topics: each(n,
				func(n string) wire.CreatePartitionsRequestTopic { return wire.CreatePartitionsRequestTopic{Name: n} })}
		}, func(c codes) wire.Message {
			return &wire.CreatePartitionsResponse{Results: each(c, func(c wire.ErrorCode) wire.CreatePartitionsResponseResult {
				return wire.CreatePartitionsResponseResult{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message {
			return &wire.AlterConfigsRequest{Resources: each(n, func(n string) wire.AlterConfigsRequestResource {
				return wire.AlterConfigsRequestResource{ResourceName: n}
			})}
		}, func(c codes) wire.Message {
			return &wire.AlterConfigsResponse{Responses: each(c, func(c wire.ErrorCode) wire.AlterConfigsResponseResource {
				return wire.AlterConfigsResponseResource{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message {
			return &wire.IncrementalAlterConfigsRequest{Resources: each(n, func(n string) wire.IncrementalAlterConfigsRequestResource {
				return wire.IncrementalAlterConfigsRequestResource{ResourceName: n}
			})}
		}, func(c codes) wire.Message {
			return &wire.IncrementalAlterConfigsResponse{Responses: each(c,
				func(c wire.ErrorCode) wire.IncrementalAlterConfigsResponseResource {
					return wire.IncrementalAlterConfigsResponseResource{ErrorCode: c}
				})}
		}},
		{func(n []string) wire.Message {
			return &wire.AlterClientQuotasRequest{Entries: each(n, func(n string) wire.AlterClientQuotasRequestEntry {
				return wire.AlterClientQuotasRequestEntry{Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: n}}}
			})}
		}, func(c codes) wire.Message {
			return &wire.AlterClientQuotasResponse{Entries: each(c, func(c wire.ErrorCode) wire.AlterClientQuotasResponseEntry {
				return wire.AlterClientQuotasResponseEntry{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message {
			return &wire.CreateACLsRequest{Creations: each(n,
				func(n string) wire.CreateACLsRequestCreation { return wire.CreateACLsRequestCreation{ResourceName: n} })}
		}, func(c codes) wire.Message {
			return &wire.CreateACLsResponse{Results: each(c, func(c wire.ErrorCode) wire.CreateACLsResponseResult {
				return wire.CreateACLsResponseResult{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message {
			return &wire.DeleteACLsRequest{Filters: each(n,
				func(n string) wire.DeleteACLsRequestFilter { return wire.DeleteACLsRequestFilter{ResourceName: &n} })}
		}, func(c codes) wire.Message {
			return &wire.DeleteACLsResponse{Results: each(c, func(c wire.ErrorCode) wire.DeleteACLsResponseResult {
				return wire.DeleteACLsResponseResult{ErrorCode: c}
			})}
		}},
		{nil, func(c codes) wire.Message {
			return &wire.AlterUserSCRAMCredentialsResponse{Results: each(c,
				func(c wire.ErrorCode) wire.AlterUserSCRAMCredentialsResponseResult {
					return wire.AlterUserSCRAMCredentialsResponseResult{ErrorCode: c}
				})}
		}},
		{nil, func(c codes) wire.Message { return &wire.UpdateFeaturesResponse{ErrorCode: c[0]} }},
		{nil, func(c codes) wire.Message { return &wire.UnregisterBrokerResponse{ErrorCode: c[0]} }},
		{nil, func(c codes) wire.Message { return &wire.AddRaftVoterResponse{ErrorCode: c[0]} }},
		{nil, func(c codes) wire.Message { return &wire.RemoveRaftVoterResponse{ErrorCode: c[0]} }},
	} {
		partial, next, want := c.response(codes{open}), c.response(codes{later}), c.response(codes{later})
		key := partial.Key()
		tried[key] = true
		ask := wire.NewRequest(key)
		if c.ask != nil {
			partial, want = c.response(codes{done, open}), c.response(codes{done, later})
			ask = c.ask([]string{"a", "b"})
		}
		retry := table[key].forwarding.retry
		fill := retry(ask, partial)
		if fill == nil {
			t.Errorf("%v: no unfinished items", key)
			continue
		}
		if c.ask != nil && !reflect.DeepEqual(ask, c.ask([]string{"b"})) {
			t.Errorf("%v: retries %+v", key, ask)
		}
		if got := fill(next); !reflect.DeepEqual(got, want) {
			t.Errorf("%v: %+v, want %+v", key, got, want)
		}
		if retry(ask, c.response(codes{later})) != nil {
			t.Errorf("%v: a refused item is retried", key)
		}
	}
	for key, row := range table {
		switch key {
		case wire.KeyListPartitionReassignments, wire.KeyDescribeQuorum: // read-only
		// return an error instead of a response without a controller
		case wire.KeyElectLeaders, wire.KeyAlterPartitionReassignments:
		default:
			if row.forwarding.route != receiver && !tried[key] {
				t.Errorf("%v: its retry rule is not tested", key)
			}
		}
	}
}

// If a failed controller may have created a topic, the next one's TOPIC_ALREADY_EXISTS becomes a timeout. Other errors
// are unchanged.
func TestMarkAmbiguous(t *testing.T) {
	markAmbiguous := func(m wire.Message) { table[m.Key()].forwarding.ambiguity(m) }
	exists := "topic already exists: \"a\""
	m := &wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopic{
		{Name: "a", ErrorCode: wire.CodeTopicAlreadyExists, ErrorMessage: &exists}, {Name: "b"},
		{Name: "c", ErrorCode: wire.CodeInvalidPartitions},
	}}
	markAmbiguous(m)
	if a, b, c := m.Topics[0], m.Topics[1], m.Topics[2]; a.ErrorCode != wire.CodeRequestTimedOut ||
		!strings.Contains(*a.ErrorMessage, exists) || b.ErrorCode != wire.CodeNone || c.ErrorCode != wire.CodeInvalidPartitions {
		t.Errorf("%+v", m)
	}
	rules := &wire.DeleteACLsResponse{Results: []wire.DeleteACLsResponseResult{{}, {MatchingACLs: make([]wire.DeleteACLsResponseACL, 1)}}}
	markAmbiguous(rules)
	if a, b := rules.Results[0], rules.Results[1]; a.ErrorCode != wire.CodeRequestTimedOut || b.ErrorCode != wire.CodeNone {
		t.Errorf("%+v", rules)
	}
	voter := &wire.AddRaftVoterResponse{ErrorCode: wire.CodeDuplicateVoter}
	markAmbiguous(voter)
	if voter.ErrorCode != wire.CodeRequestTimedOut {
		t.Errorf("%+v", voter)
	}
}

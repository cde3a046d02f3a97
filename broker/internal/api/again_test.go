package api

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// TestTheNextControllerGoesOn: what one controller has left undone the next one is asked for, and nothing else.
func TestTheNextControllerGoesOn(t *testing.T) {
	f := newFixture(t)
	const version = 7
	topic := func(name string, code wire.ErrorCode) wire.CreateTopicsResponseTopic {
		return wire.CreateTopicsResponseTopic{Name: name, ErrorCode: code, Configs: []wire.CreateTopicsResponseConfig{}}
	}
	var ask wire.CreateTopicsRequest
	for _, name := range []string{"a", "b", "c", "d"} {
		ask.Topics = append(ask.Topics, wire.CreateTopicsRequestTopic{Name: name, NumPartitions: 1, ReplicationFactor: 1})
	}
	frame := listen.NewFrame(frameOf(version, &ask))
	defer frame.Release()
	_, body, err := wire.DecodeRequestHeader(frame.Body)
	if err != nil {
		t.Fatal(err)
	}
	who := f.session.(*session).caller
	who.key = wire.KeyCreateTopics
	r := &request{caller: who, ctx: t.Context(), s: f.Server, version: version, body: body, frame: frame}
	lost := errors.New("nobody is the controller")
	type turn struct {
		asked string // the names of the topics
		again bool
		says  []wire.CreateTopicsResponseTopic // nil: nothing, for so long that the time is up
	}
	for name, c := range map[string]struct {
		partial wire.Message
		slots   []turn
		want    []wire.ErrorCode
	}{
		"the third does the last": {nil, []turn{
			{"abcd", false, []wire.CreateTopicsResponseTopic{topic("a", wire.CodeNone), topic("b", wire.CodeNotController), topic("c", wire.CodeTopicAlreadyExists), topic("d", wire.CodeNotController)}},
			{"bd", false, []wire.CreateTopicsResponseTopic{topic("b", wire.CodeTopicAlreadyExists), topic("d", wire.CodeNotController)}},
			{"d", false, []wire.CreateTopicsResponseTopic{topic("d", wire.CodeNone)}},
		}, []wire.ErrorCode{wire.CodeNone, wire.CodeTopicAlreadyExists, wire.CodeTopicAlreadyExists, wire.CodeNone}},
		"this broker began": {&wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopic{
			topic("a", wire.CodeNone), topic("b", wire.CodeNone), topic("c", wire.CodeNone), topic("d", wire.CodeNotController)}}, []turn{
			{"d", false, []wire.CreateTopicsResponseTopic{topic("d", wire.CodeNone)}},
		}, make([]wire.ErrorCode, 4)},
		"one is lost before it answers": {nil, []turn{
			{"abcd", false, []wire.CreateTopicsResponseTopic{topic("a", wire.CodeTopicAlreadyExists), topic("b", wire.CodeNotController), topic("c", wire.CodeNone), topic("d", wire.CodeNone)}},
			{"b", true, []wire.CreateTopicsResponseTopic{topic("b", wire.CodeTopicAlreadyExists)}},
		}, []wire.ErrorCode{wire.CodeTopicAlreadyExists, wire.CodeRequestTimedOut, wire.CodeNone, wire.CodeNone}},
		"there is no other": {nil, []turn{
			{"abcd", false, []wire.CreateTopicsResponseTopic{topic("a", wire.CodeNone), topic("b", wire.CodeNone), topic("c", wire.CodeNone), topic("d", wire.CodeNotController)}},
			{"d", false, nil},
		}, []wire.ErrorCode{wire.CodeNone, wire.CodeNone, wire.CodeNone, wire.CodeNotController}},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := forwardWithRetry(t.Context(), r, c.partial, func(body []byte) ([]byte, bool, error) {
				h, body, err := wire.DecodeRequestHeader(body)
				var ask wire.CreateTopicsRequest
				if err := errors.Join(err, wire.Decode(&ask, h.Version, body)); err != nil || len(c.slots) == 0 {
					t.Fatalf("%v; %+v", err, ask)
				}
				now, names := c.slots[0], ""
				c.slots = c.slots[1:]
				for _, one := range ask.Topics {
					names += one.Name
				}
				if names != now.asked {
					t.Errorf("topics %s are asked for, want %s", names, now.asked)
				}
				if now.says == nil {
					return nil, false, lost
				}
				return wire.AppendResponseFrame(nil, h.CorrelationID, &wire.CreateTopicsResponse{Topics: now.says}, version)[wire.SizePrefixBytes:], now.again, nil
			})
			if err != nil || len(c.slots) > 0 {
				t.Fatalf("%v; %d more were to be asked", err, len(c.slots))
			}
			for i, one := range got.(*wire.CreateTopicsResponse).Topics {
				if one.Name != ask.Topics[i].Name || one.ErrorCode != c.want[i] {
					t.Errorf("%s: %v, want %v", one.Name, one.ErrorCode, c.want[i])
				}
			}
		})
	}
	if _, err := forwardWithRetry(t.Context(), r, nil, func([]byte) ([]byte, bool, error) { return nil, false, lost }); !errors.Is(err, lost) {
		t.Error(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	none := &wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopic{{}, {}, {}, {ErrorCode: wire.CodeNotController}}}
	if got, err := forwardWithRetry(ended, r, none, func([]byte) ([]byte, bool, error) { return nil, false, lost }); err != nil || got != wire.Message(none) {
		t.Errorf("%+v, %v", got, err)
	}
}

func each[S, T any](all []S, f func(S) T) (out []T) {
	for _, s := range all {
		out = append(out, f(s))
	}
	return out
}

// TestWhatIsLeft has each kind of change half done, or not at all where it is done as a whole.
func TestWhatIsLeft(t *testing.T) {
	type codes = []wire.ErrorCode
	const done, open, later = wire.CodeNone, wire.CodeNotController, wire.CodePolicyViolation
	tried := map[wire.Key]bool{}
	for _, c := range []struct {
		ask    func(names []string) wire.Message
		answer func(codes) wire.Message
	}{
		{func(n []string) wire.Message {
			return &wire.CreateTopicsRequest{Topics: each(n, func(n string) wire.CreateTopicsRequestTopic { return wire.CreateTopicsRequestTopic{Name: n} })}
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
			return &wire.DeleteTopicsRequest{Topics: each(n, func(n string) wire.DeleteTopicsRequestTopic { return wire.DeleteTopicsRequestTopic{Name: &n} })}
		}, func(c codes) wire.Message {
			return &wire.DeleteTopicsResponse{Topics: each(c, func(c wire.ErrorCode) wire.DeleteTopicsResponseTopic {
				return wire.DeleteTopicsResponseTopic{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message {
			return &wire.CreatePartitionsRequest{Topics: each(n, func(n string) wire.CreatePartitionsRequestTopic { return wire.CreatePartitionsRequestTopic{Name: n} })}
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
			return &wire.IncrementalAlterConfigsResponse{Responses: each(c, func(c wire.ErrorCode) wire.IncrementalAlterConfigsResponseResource {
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
			return &wire.CreateACLsRequest{Creations: each(n, func(n string) wire.CreateACLsRequestCreation { return wire.CreateACLsRequestCreation{ResourceName: n} })}
		}, func(c codes) wire.Message {
			return &wire.CreateACLsResponse{Results: each(c, func(c wire.ErrorCode) wire.CreateACLsResponseResult {
				return wire.CreateACLsResponseResult{ErrorCode: c}
			})}
		}},
		{func(n []string) wire.Message {
			return &wire.DeleteACLsRequest{Filters: each(n, func(n string) wire.DeleteACLsRequestFilter { return wire.DeleteACLsRequestFilter{ResourceName: &n} })}
		}, func(c codes) wire.Message {
			return &wire.DeleteACLsResponse{Results: each(c, func(c wire.ErrorCode) wire.DeleteACLsResponseResult {
				return wire.DeleteACLsResponseResult{ErrorCode: c}
			})}
		}},
		{nil, func(c codes) wire.Message {
			return &wire.AlterUserSCRAMCredentialsResponse{Results: each(c, func(c wire.ErrorCode) wire.AlterUserSCRAMCredentialsResponseResult {
				return wire.AlterUserSCRAMCredentialsResponseResult{ErrorCode: c}
			})}
		}},
		{nil, func(c codes) wire.Message { return &wire.UpdateFeaturesResponse{ErrorCode: c[0]} }},
		{nil, func(c codes) wire.Message { return &wire.UnregisterBrokerResponse{ErrorCode: c[0]} }},
		{nil, func(c codes) wire.Message { return &wire.AddRaftVoterResponse{ErrorCode: c[0]} }},
		{nil, func(c codes) wire.Message { return &wire.RemoveRaftVoterResponse{ErrorCode: c[0]} }},
	} {
		partial, next, want := c.answer(codes{open}), c.answer(codes{later}), c.answer(codes{later})
		key := partial.Key()
		tried[key] = true
		ask := wire.NewRequest(key)
		if c.ask != nil {
			partial, want = c.answer(codes{done, open}), c.answer(codes{done, later})
			ask = c.ask([]string{"a", "b"})
		}
		fill := trimToUnfinished(ask, partial)
		if fill == nil {
			t.Errorf("%v: nothing is left", key)
			continue
		}
		if c.ask != nil && !reflect.DeepEqual(ask, c.ask([]string{"b"})) {
			t.Errorf("%v: %+v is asked for again", key, ask)
		}
		if got := fill(next); !reflect.DeepEqual(got, want) {
			t.Errorf("%v: %+v, want %+v", key, got, want)
		}
		if trimToUnfinished(ask, c.answer(codes{later})) != nil {
			t.Errorf("%v: what was refused is asked for again", key)
		}
	}
	for key := range controllerKeys {
		switch key {
		case wire.KeyListPartitionReassignments, wire.KeyDescribeQuorum: // change nothing
		case wire.KeyElectLeaders, wire.KeyAlterPartitionReassignments: // have no answer where there is no controller
		default:
			if !tried[key] {
				t.Errorf("%v: nobody knows what is left of it", key)
			}
		}
	}
}

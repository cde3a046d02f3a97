package api

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/wire"
)

// If a failed controller may have created a topic, the next one's TOPIC_ALREADY_EXISTS becomes a timeout. Other errors
// are unchanged.
func TestMarkAmbiguous(t *testing.T) {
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
	if markAmbiguous(voter); voter.ErrorCode != wire.CodeRequestTimedOut {
		t.Errorf("%+v", voter)
	}
}

package api

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/wire"
)

// markAmbiguous corrects the response to a request that was resent because the first controller failed before
// responding. An "already exists" or "not found" error may be the effect of the first attempt, so the outcome is
// unknown, which REQUEST_TIMED_OUT expresses.
func markAmbiguous(m wire.Message) {
	switch m := m.(type) {
	case *wire.CreateTopicsResponse:
		for i := range m.Topics {
			replaceAmbiguous(&m.Topics[i].ErrorCode, &m.Topics[i].ErrorMessage, wire.CodeTopicAlreadyExists)
		}
	case *wire.DeleteTopicsResponse:
		for i := range m.Topics {
			replaceAmbiguous(&m.Topics[i].ErrorCode, &m.Topics[i].ErrorMessage, wire.CodeUnknownTopicOrPartition, wire.CodeUnknownTopicID)
		}
	case *wire.CreatePartitionsResponse:
		for i := range m.Results {
			replaceAmbiguous(&m.Results[i].ErrorCode, &m.Results[i].ErrorMessage, wire.CodeInvalidPartitions)
		}
	case *wire.DeleteACLsResponse:
		for i := range m.Results {
			if len(m.Results[i].MatchingACLs) == 0 {
				replaceAmbiguous(&m.Results[i].ErrorCode, &m.Results[i].ErrorMessage, wire.CodeNone)
			}
		}
	case *wire.AlterUserSCRAMCredentialsResponse:
		for i := range m.Results {
			replaceAmbiguous(&m.Results[i].ErrorCode, &m.Results[i].ErrorMessage, wire.CodeResourceNotFound)
		}
	case *wire.AlterPartitionReassignmentsResponse:
		for _, t := range m.Topics {
			for i := range t.Partitions {
				replaceAmbiguous(&t.Partitions[i].ErrorCode, &t.Partitions[i].ErrorMessage, wire.CodeNoReassignmentInProgress)
			}
		}
	case *wire.UnregisterBrokerResponse:
		replaceAmbiguous(&m.ErrorCode, &m.ErrorMessage, wire.CodeBrokerIDNotRegistered)
	case *wire.AddRaftVoterResponse:
		replaceAmbiguous(&m.ErrorCode, &m.ErrorMessage, wire.CodeDuplicateVoter)
	case *wire.RemoveRaftVoterResponse:
		replaceAmbiguous(&m.ErrorCode, &m.ErrorMessage, wire.CodeVoterNotFound)
	}
}

// replaceAmbiguous turns any of the given codes into REQUEST_TIMED_OUT.
func replaceAmbiguous(code *wire.ErrorCode, text **string, already ...wire.ErrorCode) {
	if !slices.Contains(already, *code) {
		return
	}
	now := "there is nothing to do"
	if *text != nil {
		now = **text
	}
	*text = message(fmt.Errorf("the controller failed before responding and may have applied this change; the new controller reports: %s", now))
	*code = wire.CodeRequestTimedOut
}

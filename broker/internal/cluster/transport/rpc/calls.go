// Package rpc defines the inter-broker protocol: the calls of wire.KeyPeer and their messages. Replication and
// transaction markers use Kafka's own requests instead (package wire).
//
//	calls.go     call numbers, and the framing of the bodies that are not plain JSON
//	messages.go  the JSON messages
//	shares.go    the JSON messages of share groups
//	tiers.go     the call and messages of tiered storage
//	elections.go the calls and messages of elections that compare logs
//	repair.go    the calls and messages of replica repair
//	verify.go    the calls and messages of replica verification
//	disk.go      the call and messages with which the autopilot learns disk usage
//	convert.go   conversions to and from the types of meta and decisions
//
// # Compatibility
//
// Brokers of two releases share a cluster during a rolling upgrade, so call numbers and JSON names never change. Go
// names may. A release may add a call or a field: an older broker ignores an unknown field, and a newer one reads a
// missing field as zero, so zero must mean the old behaviour.
//
// testdata holds the request and the response of every call. The tests fail for a field without an explicit JSON name,
// for a field whose type another package could change, and for a call or message without a golden file.
package rpc

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/quorum"
)

// The calls, each with its request and response. The controller handles a call unless it is marked "any broker".
const (
	CallRaft        int8 = 1  // EncodeRaft; no response; any broker
	CallGreet       int8 = 2  // Greeting -> Greeting; any broker
	CallRegister    int8 = 3  // Broker -> MetadataIndex
	CallState       int8 = 4  // BrokerState -> BrokerStatus
	CallAlterISR    int8 = 5  // AlterISR -> AlterISRResult
	CallForward     int8 = 6  // EncodeForward -> EncodeForwardResult
	CallProducerIDs int8 = 7  // Empty -> ProducerIDBlock
	CallCreateTopic int8 = 8  // TopicSpec -> MetadataIndex
	CallServe       int8 = 9  // EncodeForward -> the Kafka response; any broker
	CallLoginSecret int8 = 10 // Empty -> MetadataIndex
	CallYield       int8 = 11 // Leaderships -> YieldResult; any broker
	CallResign      int8 = 12 // Resignation -> MetadataIndex
	CallLeaveISR    int8 = 13 // Resignation -> MetadataIndex
	CallFirstUsers  int8 = 14 // Credentials -> FirstUsersResult
	CallResume      int8 = 15 // Leaderships -> Empty; any broker; cancels CallYield
	CallAwaitIndex  int8 = 16 // MetadataIndex -> Empty, once the broker has applied that index; any broker
	CallShareOpen   int8 = 17 // ShareOpen -> ShareOpened; the group's coordinator
	CallShareSave   int8 = 18 // ShareSaves -> ShareResults; the groups' coordinator
	CallObserve     int8 = 19 // EncodeForward of an observe.Query -> observe.Report, both pinned there; any broker

	CallSchemaFetch int8 = 20 // SchemaFetch -> SchemaRecords; the leader of _schemas
	CallSchemaWrite int8 = 21 // SchemaWrite -> SchemaResult; the leader of _schemas

	CallSharePending int8 = 24 // ShareGroup -> ShareKeys, those with dead letters to write; the group's coordinator
	CallShareProbe   int8 = 36 // ShareProbes -> ShareStatuses; the partitions' leader
)

// Encode returns the JSON body of a message.
func Encode(m Message) []byte {
	b, err := json.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("rpc: %T: %v", m, err))
	}
	return b
}

// Decode reads a JSON body into the message that m points to.
func Decode(body []byte, m Message) error {
	if err := json.Unmarshal(body, m); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return nil
}

// ErrMalformed marks the errors of Decode.
var ErrMalformed = errors.New("malformed inter-broker message")

// EncodeRaft frames a Raft message with its sender's address: from u64 | to u64 | length u8 | address | message.
func EncodeRaft(from, to quorum.Member, address string, message []byte) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 17+len(address)+len(message)), uint64(from))
	b = binary.BigEndian.AppendUint64(b, uint64(to))
	b = append(append(b, byte(len(address))), address...)
	return append(b, message...)
}

// DecodeRaft reverses EncodeRaft. message points into b.
func DecodeRaft(b []byte) (from, to quorum.Member, address string, message []byte, ok bool) {
	if len(b) < 17 || len(b) < 17+int(b[16]) {
		return 0, 0, "", nil, false
	}
	end := 17 + int(b[16])
	from, to = quorum.Member(binary.BigEndian.Uint64(b)), quorum.Member(binary.BigEndian.Uint64(b[8:]))
	return from, to, string(b[17:end]), b[end:], true
}

// EncodeForward frames a client's Kafka request with its caller: length u16 | Caller | request.
func EncodeForward(caller Caller, request []byte) []byte {
	head := Encode(caller)
	return append(append(binary.BigEndian.AppendUint16(nil, uint16(len(head))), head...), request...)
}

// DecodeForward reverses EncodeForward. request points into b.
func DecodeForward(b []byte) (caller Caller, request []byte, err error) {
	if len(b) < 2 || len(b)-2 < int(binary.BigEndian.Uint16(b)) {
		return caller, nil, errors.New("the forwarded request has no caller")
	}
	end := 2 + int(binary.BigEndian.Uint16(b))
	if err := Decode(b[2:end], &caller); err != nil {
		return caller, nil, err
	}
	return caller, b[end:], nil
}

// EncodeForwardResult frames a Kafka response with a metadata index that includes the change: index u64 | response.
func EncodeForwardResult(index uint64, response []byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, index), response...)
}

// DecodeForwardResult reverses EncodeForwardResult. response points into b.
func DecodeForwardResult(b []byte) (index uint64, response []byte, ok bool) {
	if len(b) < 8 {
		return 0, nil, false
	}
	return binary.BigEndian.Uint64(b), b[8:], true
}

package cluster

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/quorum"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// The calls of wire.KeyPeer. Bodies are JSON, so that a newer broker may say more than an older one knows; two of them are not, since they are
// frequent or large. Numbers never change.
const (
	callRaft     int8 = 1  // from u64 | to u64 | length u8 | address | raft's message: no answer
	callGreet    int8 = 2  // greeting: the same of the other one
	callRegister int8 = 3  // meta.Broker: registered
	callState    int8 = 4  // state: standing
	callAlter    int8 = 5  // alter: altered
	callForward  int8 = 6  // length u16 | Caller | a client's request: index u64 | its answer
	callIDs      int8 = 7  // nothing: block
	callCreate   int8 = 8  // topics.Spec: registered
	callServe    int8 = 9  // as callForward, of any broker: its answer
	callSecret   int8 = 10 // nothing: registered
	callYield    int8 = 11 // partitions, of any broker: yielded
	callResign   int8 = 12 // resigning: registered
	callSpare    int8 = 13 // resigning: registered
	callUsers    int8 = 14 // []meta.ScramUpsert: madeUsers
	callResume   int8 = 15 // partitions that were to be yielded, and are not: nothing
	callFollow   int8 = 16 // registered, of any broker: nothing, once it acts on metadata that is as new
)

// greeting is what a broker says of itself to one that it may not know.
type greeting struct {
	Node      int32
	Directory meta.UUID
	Address   string      // where the others reach it
	Cluster   meta.UUID   // zero: it belongs to none
	Leader    string      // where the controller is, as far as it knows
	Index     uint64      // of its metadata
	Met       []meta.UUID // the directories of all brokers on its list, once all have answered
	Now       time.Time   // by its clock
	Era       uint64      // of the quorum's that it is in; older brokers do not say
	Led       bool        // somebody leads that era, or did lately

	apart time.Duration // how far that is ahead of ours
}

type registered struct{ Index uint64 }

type madeUsers struct {
	Made  bool
	Index uint64
}

// state is what a broker tells the controller of itself.
type state struct {
	Node  int32
	Epoch int64
	Ready bool // it may lead; else its disk hangs
	Leave bool // it wants to go down
}

// standing is how the controller has it then.
type standing struct{ Fenced bool }

type alter struct {
	Node  int32
	Epoch int64
	All   []control.Proposal
}

type altered struct{ Refused []bool }

type block struct{ First, End batch.ProducerID }

// Caller is the client whose request is forwarded.
type Caller struct {
	Principal string
	Client    string // client.id
	Host      string
	Listener  string // by which it came
	Mechanism string // by which it has shown who it is
	Broker    string // to which it came, by its id; older ones say neither
	Super     bool
	Bound     bool // rules bind it where it came; older brokers do not say
}

// raftBody writes a message of the quorum with where its sender is.
func raftBody(from, to quorum.Member, address string, message []byte) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 17+len(address)+len(message)), uint64(from))
	b = binary.BigEndian.AppendUint64(b, uint64(to))
	b = append(append(b, byte(len(address))), address...)
	return append(b, message...)
}

// readRaft reads what raftBody wrote.
func readRaft(b []byte) (from, to quorum.Member, address string, message []byte, ok bool) {
	if len(b) < 17 || len(b) < 17+int(b[16]) {
		return 0, 0, "", nil, false
	}
	end := 17 + int(b[16])
	return quorum.Member(binary.BigEndian.Uint64(b)), quorum.Member(binary.BigEndian.Uint64(b[8:])), string(b[17:end]), b[end:], true
}

// forwardBody writes a client's request with whose it is.
func forwardBody(who Caller, request []byte) []byte {
	head := encode(who)
	return append(append(binary.BigEndian.AppendUint16(nil, uint16(len(head))), head...), request...)
}

// readForward reads what forwardBody wrote.
func readForward(b []byte) (who Caller, request []byte, err error) {
	if len(b) < 2 || len(b)-2 < int(binary.BigEndian.Uint16(b)) {
		return who, nil, refuse(wire.CodeInvalidRequest, errors.New("a forwarded request does not say whose it is"))
	}
	end := 2 + int(binary.BigEndian.Uint16(b))
	if err := json.Unmarshal(b[2:end], &who); err != nil {
		return who, nil, refuse(wire.CodeInvalidRequest, err)
	}
	return who, b[end:], nil
}

// Ask has another broker answer a client's request, which only that one can. It asks once: the client knows what may be done twice. Errors:
// control.ErrNotRegistered, those of the connection.
func (c *Cluster) Ask(ctx context.Context, id int32, who Caller, request []byte) ([]byte, error) {
	i := c.o.Store.Image()
	b := i.Registered[id]
	if b == nil {
		return nil, fmt.Errorf("%w: broker %d", control.ErrNotRegistered, id)
	}
	return c.calls.CallOnce(ctx, addressOf(b), &wire.PeerRequest{ClusterID: wire.UUID(i.ClusterID), Call: callServe, Body: forwardBody(who, request)})
}

// Forward has the controller answer a client's request. The answer comes when this broker's own metadata is as new as what was changed; if ctx ends before,
// with the context's error beside it. again says that another controller was lost before it answered, and may have done already what this one was asked
// for. Errors without an answer: meta.ErrNotController when there was no controller before ctx ended.
func (c *Cluster) Forward(ctx context.Context, who Caller, request []byte) (answer []byte, again bool, err error) {
	got, again, err := c.controller(ctx, callForward, forwardBody(who, request))
	if err != nil {
		return nil, again, err
	}
	if len(got) < 8 {
		return nil, again, fmt.Errorf("%w: its answer has %d bytes", meta.ErrNotController, len(got))
	}
	return got[8:], again, c.o.Store.Await(ctx, binary.BigEndian.Uint64(got))
}

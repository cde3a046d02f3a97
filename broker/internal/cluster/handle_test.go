package cluster

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/wire"
)

// idle is a Partitions that leads nothing.
type idle struct{}

func (idle) PrepareTransfer(_ context.Context, all []decisions.Leadership) []bool {
	return make([]bool, len(all))
}
func (idle) Writable(decisions.Partition) bool    { return false }
func (idle) AbortTransfer([]decisions.Leadership) {}
func (idle) Depose()                              {}

// FuzzAnswer sends a controller arbitrary calls, as a newer or broken broker might. Each is rejected with a RemoteError
// or does no harm.
func FuzzAnswer(f *testing.F) {
	at := rpc.Leaderships{{Topic: meta.UUID{1}, Epoch: 1}}
	for call, body := range map[int8][]byte{
		rpc.CallRaft:  rpc.EncodeRaft(1, 2, "h:1", []byte("x")),
		rpc.CallGreet: rpc.Encode(rpc.Greeting{Node: 2, Address: "h:1"}),
		rpc.CallRegister: rpc.Encode(rpc.FromBroker(meta.Broker{ID: 3, Directory: meta.UUID{1}, Incarnation: meta.UUID{2},
			PeerListener: "P", Endpoints: []meta.Endpoint{{Listener: "P", Host: "h", Port: 1}}, Features: meta.SupportedFeatures()})),
		rpc.CallState:       rpc.Encode(rpc.BrokerState{Node: 2, Ready: true, Unreachable: []int32{1, 7}}),
		rpc.CallAlterISR:    rpc.Encode(rpc.AlterISR{Node: 1, All: []rpc.Proposal{{Topic: at[0].Topic, ISR: []int32{1}}}}),
		rpc.CallForward:     rpc.EncodeForward(rpc.Caller{Principal: "User:a"}, []byte("x")),
		rpc.CallProducerIDs: nil,
		rpc.CallCreateTopic: []byte("{}"),
		rpc.CallServe:       rpc.EncodeForward(rpc.Caller{}, nil),
		rpc.CallLoginSecret: nil,
		rpc.CallYield:       rpc.Encode(at),
		rpc.CallResign:      rpc.Encode(rpc.Resignation{Node: 1, All: at}),
		rpc.CallLeaveISR:    rpc.Encode(rpc.Resignation{Node: 1, All: at, Shut: true}),
		rpc.CallFirstUsers:  rpc.Encode(rpc.Credentials{{}}),
		rpc.CallResume:      rpc.Encode(at),
		rpc.CallAwaitIndex:  rpc.Encode(rpc.MetadataIndex{}),
		99:                  nil,
	} {
		f.Add(call, body)
	}
	f.Fuzz(func(t *testing.T, call int8, body []byte) {
		serve := func(_ context.Context, _ rpc.Caller, request []byte) ([]byte, error) {
			if !bytes.HasSuffix(body, request) {
				t.Errorf("%x is passed on as %x", body, request)
			}
			return request, nil
		}
		c, _ := newController(t, idle{}, func(o *Options) {
			o.Serve, o.CreateTopic = serve, func(context.Context, rpc.TopicSpec) error { return meta.ErrNotController }
		})
		answer := c.Controller.Handle
		switch call {
		// any broker handles these
		case rpc.CallRaft, rpc.CallGreet, rpc.CallServe, rpc.CallYield, rpc.CallResume, rpc.CallAwaitIndex:
			answer = func(ctx context.Context, call int8, body []byte) ([]byte, error) {
				return c.Handle(ctx, &wire.PeerRequest{Call: call, Body: body})
			}
		}
		var refusal *transport.RemoteError
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if call == rpc.CallAwaitIndex {
			cancel() // it would wait for an arbitrary index
		}
		if _, err := answer(ctx, call, body); err != nil && !errors.As(err, &refusal) {
			t.Errorf("not a RemoteError: %v", err)
		}
		for range 2 { // the controller must cope with the result
			c.Controller.ExpireSessions(t.Context(), 1)
			_ = c.o.Policy.Reconcile(c.o.Store.Image())
		}
	})
}

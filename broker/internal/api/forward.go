package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/wire"
)

// controllerKeys are the requests that only the controller handles, whichever broker receives them.
// ListPartitionReassignments is one, because a lagging broker would report a new reassignment as complete.
var controllerKeys = map[wire.Key]bool{
	wire.KeyCreateTopics: true, wire.KeyDeleteTopics: true, wire.KeyCreatePartitions: true, wire.KeyAlterConfigs: true,
	wire.KeyIncrementalAlterConfigs: true,
	wire.KeyCreateACLs:              true, wire.KeyDeleteACLs: true, wire.KeyAlterClientQuotas: true,
	wire.KeyAlterUserSCRAMCredentials: true,
	wire.KeyUpdateFeatures:            true, wire.KeyElectLeaders: true, wire.KeyAlterPartitionReassignments: true,
	wire.KeyListPartitionReassignments: true, wire.KeyUnregisterBroker: true, wire.KeyDescribeQuorum: true,
	wire.KeyAddRaftVoter: true, wire.KeyRemoveRaftVoter: true,
}

// mustForward reports whether the request is for the controller and that is another broker. Without a controller, this
// broker serves the read-only requests from its own metadata.
func mustForward(r *request) bool {
	if r.s.Cluster == nil || !controllerKeys[r.key] || r.s.Store.IsController() {
		return false
	}
	readOnly := r.key == wire.KeyDescribeQuorum || r.key == wire.KeyListPartitionReassignments
	return !readOnly || r.s.Cluster.Lifecycle.Waiting() == ""
}

// handleLocally runs a handler on this broker. If the broker stops being the controller meanwhile, it forwards the
// unfinished items, unless the request was itself forwarded: then the forwarding broker retries.
func handleLocally(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	if r.s.Cluster == nil || !controllerKeys[r.key] {
		return handle(r)
	}
	p, err := withControllerTimeout(r, func(r *request) (listen.Pending, error) { return handleAndPropagate(r, handle) })
	if r.id.Via != "" {
		return p, err
	}
	// DescribeQuorum is served locally once this broker knows that there is no leader
	if errors.Is(err, meta.ErrNotController) && r.key != wire.KeyDescribeQuorum {
		return forward(r, nil)
	}
	if a, ok := p.(*readyResponse); ok && int64(len(r.frame.Body)) <= r.s.forwards.Size() {
		if _, fill := remainder(r, a.m); fill != nil {
			return forward(r, a.m)
		}
	}
	return p, err
}

// handleAndPropagate runs a handler on the controller, and waits until the other brokers have the resulting metadata.
func handleAndPropagate(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	p, err := handle(r)
	if a, ok := p.(*readyResponse); ok && needsPropagation(a.m) && r.s.Store.IsController() {
		begin := time.Now()
		r.s.Cluster.Controller.Propagate(r.ctx)
		r.waited += time.Since(begin)
	}
	return p, err
}

// needsPropagation reports whether a client may conclude from the response that a change is complete. A progress report
// exists to show lag, and must not wait for it.
func needsPropagation(resp wire.Message) bool {
	switch m := resp.(type) {
	case *wire.DescribeQuorumResponse:
		return false
	case *wire.ListPartitionReassignmentsResponse:
		return len(m.Topics) == 0
	}
	return true
}

// withControllerTimeout runs a handler under controllerTimeout.
func withControllerTimeout(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	parent := r.ctx
	ctx, cancel := context.WithTimeout(parent, controllerTimeout)
	defer func() {
		cancel()
		r.ctx = parent
	}()
	r.ctx = ctx
	return handle(r)
}

// forwardTimeout is how long a forwarded request waits for a controller. Clients time out after 30 seconds.
const forwardTimeout = 15 * time.Second

// controllerTimeout limits a request on the controller, whose disk may hang. The forwarding broker must get the outcome
// before it gives up.
const controllerTimeout = forwardTimeout - 3*time.Second

// forwardedFactor estimates the memory for the controller's response from the size of a request that is not decoded here.
const forwardedFactor = 64

// forward sends a request to the controller. There it shares memory with inter-broker traffic, so a few huge requests
// could stall the quorum and replication; Server.forwards therefore bounds the bytes in flight. partial is as for
// forwardWithRetry.
func forward(r *request, partial wire.Message) (listen.Pending, error) {
	size, limit := int64(len(r.frame.Body)), r.s.forwards.Size()
	if size > limit {
		return nil, fmt.Errorf("the request has %d bytes, but at most %d can be forwarded to the controller; split it into smaller requests", size, limit)
	}
	if err := r.resize(min(max(r.memory.bytes, forwardedFactor*len(r.body)), r.largest())); err != nil {
		return nil, err
	}
	client := r.asForwarded()
	r.frame.Retain()
	type result struct {
		m   wire.Message
		err error
	}
	done := make(chan result, 1)
	go func() { // ends within forwardTimeout
		defer r.frame.Release()
		ctx, cancel := context.WithTimeout(r.ctx, forwardTimeout)
		defer cancel()
		m, err := forwardWithRetry(ctx, r, partial, func(request []byte) (frame []byte, resent bool, err error) {
			if err := r.s.forwards.Acquire(ctx, size); err != nil {
				return nil, false, err
			}
			defer r.s.forwards.Release(size)
			frame, resent, err = r.s.Cluster.Peers.Forward(ctx, client, request)
			if frame != nil { // the change is applied, even if this broker does not catch up in time
				_ = r.s.Topics.Await(ctx, r.s.Store.Image().Index())
				err = nil
			}
			return frame, resent, err
		})
		done <- result{m, err}
	}()
	return r.respondLater(func() bool { return len(done) > 0 }, func(ctx context.Context) (wire.Message, error) {
		select {
		case got := <-done:
			return got.m, got.err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}), nil
}

// Most admin requests consist of independent items. A controller that loses leadership during one may apply some items
// and return NOT_CONTROLLER for the rest, which are then retried with the next controller.

// controllerRetryDelay is the pause before retrying with the next controller.
const controllerRetryDelay = 50 * time.Millisecond

// forwardWithRetry sends a request to successive controllers until no item is left or ctx ends. partial is the response
// so far, or nil. send delivers one request; resent means that an earlier controller may have received it too.
func forwardWithRetry(ctx context.Context, r *request, partial wire.Message,
	send func(request []byte) (frame []byte, resent bool, err error)) (_ wire.Message, err error) {
	defer r.s.recoverPanic(&err)
	ambiguous := false
	body, fill := r.frame.Body, retryWhole(true)
	for {
		if partial != nil {
			if body, fill = remainder(r, partial); fill == nil {
				return partial, nil
			}
			select {
			case <-time.After(controllerRetryDelay):
			case <-ctx.Done():
				return partial, nil
			}
		}
		frame, resent, err := send(body)
		m, err := decodeForwarded(r, frame, err)
		if err != nil && partial != nil {
			return partial, nil
		}
		if err != nil {
			return nil, err
		}
		if ambiguous = ambiguous || resent; ambiguous {
			markAmbiguous(m)
		}
		partial = fill(m)
	}
}

// remainder encodes the request for the unfinished items, as a frame without its size.
func remainder(r *request, partial wire.Message) ([]byte, mergeFunc) {
	req := wire.NewRequest(r.key)
	// within the forwarded request's reservation
	if _, err := wire.DecodeBounded(req, r.version, r.body, maxElements); err != nil {
		return nil, nil // the controller could not have decoded it either
	}
	fill := trimToUnfinished(req, partial)
	if fill == nil {
		return nil, nil
	}
	h := wire.RequestHeader{Version: r.version, CorrelationID: r.corr, ClientID: r.client, HasClientID: true}
	return wire.AppendRequestFrame(nil, h, req)[wire.SizePrefixBytes:], fill
}

// mergeFunc merges a retry's response into the response so far.
type mergeFunc func(next wire.Message) wire.Message

// trimToUnfinished reduces req to the items that got NOT_CONTROLLER in partial. It returns nil if there are none.
func trimToUnfinished(req, partial wire.Message) mergeFunc {
	switch partial := partial.(type) {
	case *wire.CreateTopicsResponse:
		return retryItems(&req.(*wire.CreateTopicsRequest).Topics, partial,
			func(m *wire.CreateTopicsResponse) []wire.CreateTopicsResponseTopic { return m.Topics },
			func(p wire.CreateTopicsResponseTopic) wire.ErrorCode { return p.ErrorCode })
	case *wire.DeleteTopicsResponse:
		req := req.(*wire.DeleteTopicsRequest)
		topics := func(m *wire.DeleteTopicsResponse) []wire.DeleteTopicsResponseTopic { return m.Topics }
		code := func(p wire.DeleteTopicsResponseTopic) wire.ErrorCode { return p.ErrorCode }
		if len(req.TopicNames) > 0 {
			return retryItems(&req.TopicNames, partial, topics, code)
		}
		return retryItems(&req.Topics, partial, topics, code)
	case *wire.CreatePartitionsResponse:
		return retryItems(&req.(*wire.CreatePartitionsRequest).Topics, partial,
			func(m *wire.CreatePartitionsResponse) []wire.CreatePartitionsResponseResult { return m.Results },
			func(p wire.CreatePartitionsResponseResult) wire.ErrorCode { return p.ErrorCode })
	case *wire.AlterConfigsResponse:
		return retryItems(&req.(*wire.AlterConfigsRequest).Resources, partial,
			func(m *wire.AlterConfigsResponse) []wire.AlterConfigsResponseResource { return m.Responses },
			func(p wire.AlterConfigsResponseResource) wire.ErrorCode { return p.ErrorCode })
	case *wire.IncrementalAlterConfigsResponse:
		return retryItems(&req.(*wire.IncrementalAlterConfigsRequest).Resources, partial,
			func(m *wire.IncrementalAlterConfigsResponse) []wire.IncrementalAlterConfigsResponseResource {
				return m.Responses
			},
			func(p wire.IncrementalAlterConfigsResponseResource) wire.ErrorCode { return p.ErrorCode })
	case *wire.AlterClientQuotasResponse:
		return retryItems(&req.(*wire.AlterClientQuotasRequest).Entries, partial,
			func(m *wire.AlterClientQuotasResponse) []wire.AlterClientQuotasResponseEntry { return m.Entries },
			func(p wire.AlterClientQuotasResponseEntry) wire.ErrorCode { return p.ErrorCode })
	case *wire.CreateACLsResponse:
		return retryItems(&req.(*wire.CreateACLsRequest).Creations, partial,
			func(m *wire.CreateACLsResponse) []wire.CreateACLsResponseResult { return m.Results },
			func(p wire.CreateACLsResponseResult) wire.ErrorCode { return p.ErrorCode })
	case *wire.DeleteACLsResponse:
		return retryItems(&req.(*wire.DeleteACLsRequest).Filters, partial,
			func(m *wire.DeleteACLsResponse) []wire.DeleteACLsResponseResult { return m.Results },
			func(p wire.DeleteACLsResponseResult) wire.ErrorCode { return p.ErrorCode })
	case *wire.AlterUserSCRAMCredentialsResponse: // all valid changes are applied together
		return retryWhole(slices.ContainsFunc(partial.Results, func(r wire.AlterUserSCRAMCredentialsResponseResult) bool {
			return r.ErrorCode == wire.CodeNotController
		}))
	case *wire.UpdateFeaturesResponse:
		return retryWhole(partial.ErrorCode == wire.CodeNotController)
	case *wire.UnregisterBrokerResponse:
		return retryWhole(partial.ErrorCode == wire.CodeNotController)
	case *wire.AddRaftVoterResponse:
		return retryWhole(partial.ErrorCode == wire.CodeNotController)
	case *wire.RemoveRaftVoterResponse:
		return retryWhole(partial.ErrorCode == wire.CodeNotController)
	}
	return nil
}

// retryWhole is trimToUnfinished for an atomic request.
func retryWhole(unfinished bool) mergeFunc {
	if !unfinished {
		return nil
	}
	return func(next wire.Message) wire.Message { return next }
}

// retryItems is trimToUnfinished for a request with one result per item, in order. A request with duplicate items has
// fewer results, and is not retried.
func retryItems[M wire.Message, Q, A any](items *[]Q, partial M, results func(M) []A, code func(A) wire.ErrorCode) mergeFunc {
	got := results(partial)
	if len(got) != len(*items) {
		return nil
	}
	var rest []Q
	var open []*A
	for i := range got {
		if code(got[i]) == wire.CodeNotController {
			rest, open = append(rest, (*items)[i]), append(open, &got[i])
		}
	}
	if len(rest) == 0 {
		return nil
	}
	*items = rest
	return func(next wire.Message) wire.Message {
		for i, a := range results(next.(M)) {
			if i < len(open) {
				*open[i] = a
			}
		}
		return partial
	}
}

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

package api

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/wire"
)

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

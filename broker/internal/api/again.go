package api

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/wire"
)

// Most requests for changes fall into parts. A controller that another one replaces meanwhile may have done some of them, and says NOT_CONTROLLER of the
// others: these are for the next one.

// nextController is how long to wait for another controller when one was replaced.
const nextController = 50 * time.Millisecond

// carry asks one controller after the other until nothing is left of a request that none has done, or ctx ends. so is what was answered already; nil:
// nothing. ask has a controller answer, as cluster.Cluster.Peers.Forward does.
func carry(ctx context.Context, r *request, so wire.Message, ask func(request []byte) (frame []byte, again bool, err error)) (_ wire.Message, err error) {
	defer r.s.contain(&err)
	doubtful := false
	body, fill := r.frame.Body, whole(true)
	for {
		if so != nil {
			if body, fill = remainder(r, so); fill == nil {
				return so, nil
			}
			select {
			case <-time.After(nextController):
			case <-ctx.Done():
				return so, nil
			}
		}
		frame, again, err := ask(body)
		m, err := forwarded(r, frame, err)
		if err != nil && so != nil {
			return so, nil
		}
		if err != nil {
			return nil, err
		}
		if doubtful = doubtful || again; doubtful {
			doubt(m)
		}
		so = fill(m)
	}
}

// remainder is the request for what is left to do, as a frame without its size.
func remainder(r *request, so wire.Message) ([]byte, filling) {
	ask := wire.NewRequest(r.key)
	if _, err := wire.DecodeBounded(ask, r.version, r.body, mostNamed); err != nil { // within the forwarded request's reservation
		return nil, nil // which who has answered it could not do either
	}
	fill := left(ask, so)
	if fill == nil {
		return nil, nil
	}
	h := wire.RequestHeader{Version: r.version, CorrelationID: r.corr, ClientID: r.client, HasClientID: true}
	return wire.AppendRequestFrame(nil, h, ask)[wire.SizePrefixBytes:], fill
}

// filling puts the next answer to a request into what was answered so far.
type filling func(next wire.Message) wire.Message

// left has a request ask only for what by an answer no controller has done. nil: that is nothing.
func left(ask, so wire.Message) filling {
	switch so := so.(type) {
	case *wire.CreateTopicsResponse:
		return parts(&ask.(*wire.CreateTopicsRequest).Topics, so, func(m *wire.CreateTopicsResponse) []wire.CreateTopicsResponseTopic { return m.Topics },
			func(p wire.CreateTopicsResponseTopic) wire.ErrorCode { return p.ErrorCode })
	case *wire.DeleteTopicsResponse:
		ask := ask.(*wire.DeleteTopicsRequest)
		topics := func(m *wire.DeleteTopicsResponse) []wire.DeleteTopicsResponseTopic { return m.Topics }
		code := func(p wire.DeleteTopicsResponseTopic) wire.ErrorCode { return p.ErrorCode }
		if len(ask.TopicNames) > 0 {
			return parts(&ask.TopicNames, so, topics, code)
		}
		return parts(&ask.Topics, so, topics, code)
	case *wire.CreatePartitionsResponse:
		return parts(&ask.(*wire.CreatePartitionsRequest).Topics, so, func(m *wire.CreatePartitionsResponse) []wire.CreatePartitionsResponseResult { return m.Results },
			func(p wire.CreatePartitionsResponseResult) wire.ErrorCode { return p.ErrorCode })
	case *wire.AlterConfigsResponse:
		return parts(&ask.(*wire.AlterConfigsRequest).Resources, so, func(m *wire.AlterConfigsResponse) []wire.AlterConfigsResponseResource { return m.Responses },
			func(p wire.AlterConfigsResponseResource) wire.ErrorCode { return p.ErrorCode })
	case *wire.IncrementalAlterConfigsResponse:
		return parts(&ask.(*wire.IncrementalAlterConfigsRequest).Resources, so,
			func(m *wire.IncrementalAlterConfigsResponse) []wire.IncrementalAlterConfigsResponseResource {
				return m.Responses
			},
			func(p wire.IncrementalAlterConfigsResponseResource) wire.ErrorCode { return p.ErrorCode })
	case *wire.AlterClientQuotasResponse:
		return parts(&ask.(*wire.AlterClientQuotasRequest).Entries, so, func(m *wire.AlterClientQuotasResponse) []wire.AlterClientQuotasResponseEntry { return m.Entries },
			func(p wire.AlterClientQuotasResponseEntry) wire.ErrorCode { return p.ErrorCode })
	case *wire.CreateACLsResponse:
		return parts(&ask.(*wire.CreateACLsRequest).Creations, so, func(m *wire.CreateACLsResponse) []wire.CreateACLsResponseResult { return m.Results },
			func(p wire.CreateACLsResponseResult) wire.ErrorCode { return p.ErrorCode })
	case *wire.DeleteACLsResponse:
		return parts(&ask.(*wire.DeleteACLsRequest).Filters, so, func(m *wire.DeleteACLsResponse) []wire.DeleteACLsResponseResult { return m.Results },
			func(p wire.DeleteACLsResponseResult) wire.ErrorCode { return p.ErrorCode })
	case *wire.AlterUserSCRAMCredentialsResponse: // all that can be changed are changed together
		return whole(slices.ContainsFunc(so.Results, func(r wire.AlterUserSCRAMCredentialsResponseResult) bool {
			return r.ErrorCode == wire.CodeNotController
		}))
	case *wire.UpdateFeaturesResponse:
		return whole(so.ErrorCode == wire.CodeNotController)
	case *wire.UnregisterBrokerResponse:
		return whole(so.ErrorCode == wire.CodeNotController)
	case *wire.AddRaftVoterResponse:
		return whole(so.ErrorCode == wire.CodeNotController)
	case *wire.RemoveRaftVoterResponse:
		return whole(so.ErrorCode == wire.CodeNotController)
	}
	return nil
}

// whole is left for a request that is carried out as a whole, or not at all.
func whole(open bool) filling {
	if !open {
		return nil
	}
	return func(next wire.Message) wire.Message { return next }
}

// parts is left for a request whose parts are answered one by one, in their order. Who names something twice gets fewer answers, and those that there are.
func parts[M wire.Message, Q, A any](asked *[]Q, so M, answers func(M) []A, code func(A) wire.ErrorCode) filling {
	told := answers(so)
	if len(told) != len(*asked) {
		return nil
	}
	var rest []Q
	var open []*A
	for i := range told {
		if code(told[i]) == wire.CodeNotController {
			rest, open = append(rest, (*asked)[i]), append(open, &told[i])
		}
	}
	if len(rest) == 0 {
		return nil
	}
	*asked = rest
	return func(next wire.Message) wire.Message {
		for i, a := range answers(next.(M)) {
			if i < len(open) {
				*open[i] = a
			}
		}
		return so
	}
}

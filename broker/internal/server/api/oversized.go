package api

import (
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// Tools list all groups or transactional IDs, and then name them all in one request. Its results may not fit in memory
// even if each is an error. The responses have no top-level error either, and clients retry a missing result or a closed
// connection until they time out. So the broker generates a refusal for each name while it encodes the response.

// decodedElementBytes is the heap of one decoded element of these requests, without its strings.
const decodedElementBytes = 72

// oversizedAdvice is short, because a response repeats it for each name.
const oversizedAdvice = "request less at once, or raise the broker's memory limit"

// refuseEach answers a request that has failed with memory.ErrTooLarge, and has changed nothing. It returns cause if the
// API has no such refusal, or if not even that fits.
func (r *request) refuseEach(cause error) (listen.Pending, error) {
	req := wire.NewRequest(r.key)
	if refusalOf(req, nil) == nil {
		return nil, cause
	}

	err := r.decodeWithin(len(r.body)+len(r.body)/4, decodedElementBytes, func(limit int) (int, error) {
		counts, err := wire.DecodeCounted(req, r.version, r.body, limit)
		return counts.Elements, err
	})
	if err != nil {
		return nil, cause
	}

	// Send the refusals with advice if that fits, and otherwise without.
	for _, message := range []*string{new(oversizedAdvice), nil} {
		resp := refusalOf(req, message)
		if bytes, _ := r.memory.footprint(resp, r.version); resp.Len > 0 && bytes <= r.largest() {
			p := r.respond(resp)
			return p, r.reserveResponse(p)
		}
	}
	return nil, cause
}

// refusalOf returns a response that refuses each name in the request, or nil for other APIs. Its Len is 0 in versions that
// have a single name.
func refusalOf(req wire.Message, message *string) *wire.Generated {
	const code = wire.CodePolicyViolation
	switch req := req.(type) {
	case *wire.FindCoordinatorRequest:
		one := []wire.FindCoordinatorResponseCoordinator{{NodeID: -1, Port: -1, ErrorCode: code, ErrorMessage: message}}
		return repeatFor(req.CoordinatorKeys, &one[0].Key, &wire.FindCoordinatorResponse{Coordinators: one})
	case *wire.DescribeGroupsRequest:
		one := []wire.DescribeGroupsResponseGroup{
			{ErrorCode: code, ErrorMessage: message, AuthorizedOperations: wire.NoAuthorizedOperations}}
		return repeatFor(req.Groups, &one[0].GroupID, &wire.DescribeGroupsResponse{Groups: one})
	case *wire.ConsumerGroupDescribeRequest:
		one := []wire.ConsumerGroupDescribeResponseGroup{
			{ErrorCode: code, ErrorMessage: message, AuthorizedOperations: wire.NoAuthorizedOperations}}
		return repeatFor(req.GroupIDs, &one[0].GroupID, &wire.ConsumerGroupDescribeResponse{Groups: one})
	case *wire.ShareGroupDescribeRequest:
		one := []wire.ShareGroupDescribeResponseGroup{
			{ErrorCode: code, ErrorMessage: message, AuthorizedOperations: wire.NoAuthorizedOperations}}
		return repeatFor(req.GroupIDs, &one[0].GroupID, &wire.ShareGroupDescribeResponse{Groups: one})
	case *wire.DeleteGroupsRequest:
		one := []wire.DeleteGroupsResponseResult{{ErrorCode: code, ErrorMessage: message}}
		return repeatFor(req.GroupIDs, &one[0].GroupID, &wire.DeleteGroupsResponse{Results: one})
	case *wire.DescribeTransactionsRequest:
		one := []wire.DescribeTransactionsResponseTransaction{{ErrorCode: code}}
		return repeatFor(req.TransactionalIDs, &one[0].TransactionalID, &wire.DescribeTransactionsResponse{TransactionStates: one})
	case *wire.OffsetFetchRequest:
		ids := namesOf(req.Groups, func(g wire.OffsetFetchRequestGroup) string { return g.GroupID })
		one := []wire.OffsetFetchResponseGroup{{ErrorCode: code}}
		return repeatFor(ids, &one[0].GroupID, &wire.OffsetFetchResponse{Groups: one})
	case *wire.DescribeShareGroupOffsetsRequest:
		ids := namesOf(req.Groups, func(g wire.DescribeShareGroupOffsetsRequestGroup) string { return g.GroupID })
		one := []wire.DescribeShareGroupOffsetsResponseGroup{{ErrorCode: code, ErrorMessage: message}}
		return repeatFor(ids, &one[0].GroupID, &wire.DescribeShareGroupOffsetsResponse{Groups: one})
	}
	return nil
}

// repeatFor repeats the only result of resp for each of the names. name points into that result.
func repeatFor(names []string, name *string, resp wire.Message) *wire.Generated {
	return &wire.Generated{Message: resp, Len: len(names), Set: func(i int) { *name = names[i] }}
}

// namesOf copies the names, so that an unsent response keeps nothing else of its request.
func namesOf[T any](requested []T, name func(T) string) []string {
	names := make([]string, len(requested))
	for i, t := range requested {
		names[i] = name(t)
	}
	return names
}

package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// pendingShareFetch is a ShareFetch whose acknowledgements are applied. In the connection's writer it waits for their
// commit, and then acquires records. In an ordered group, acquiring records needs a commit too. Such a fetch therefore
// acquires first, so that the locks and the acknowledgements share one commit.
type pendingShareFetch struct {
	caller
	s            *Server
	corr         int32
	version      int16
	share        share.Request
	acks         *shareAcks
	fetches      bool // false if the request only acknowledges
	options      share.FetchOptions
	throttleTime time.Duration
	memory       reservation // set by reserveResponse
}

func shareFetch(r *request) (listen.Pending, error) {
	var req wire.ShareFetchRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	wait := time.Duration(req.MaxWaitMs) * time.Millisecond
	session, err := r.shareFetchSession(&req)
	if err != nil {
		return r.refuseShareFetch(err, wait), nil
	}

	f := &pendingShareFetch{caller: r.caller, s: r.s, corr: r.corr, version: r.version, share: session,
		acks:    r.acknowledgeShares(session.Session, req.Topics, req.IsRenewAck, false),
		fetches: req.ShareSessionEpoch != wire.ShareSessionClose && !req.IsRenewAck,
		options: share.FetchOptions{MaxRecords: int(req.MaxRecords), BatchSize: int(req.BatchSize),
			Exact: req.ShareAcquireMode == wire.AcquireRecordLimit, Deadline: time.Now().Add(wait), Stop: r.s.Draining,
			MaxBytes: max(min(int(req.MaxBytes), r.s.Limits.FetchBytes, r.largest()/4,
				r.s.Quotas.MaxFetchBytes(r.id.User(), r.client)), 0)}}
	if req.ShareSessionEpoch == wire.ShareSessionClose {
		session.Close()
	}
	return f, r.reserve(session.Size() * elementBytes)
}

// shareFetchSession validates the request, opens or continues its session, and updates the session's partitions.
func (r *request) shareFetchSession(req *wire.ShareFetchRequest) (s share.Request, err error) {
	id, err := r.shareSessionID(req.GroupID, req.MemberID)
	if err != nil {
		return s, err
	}

	var add, forget []share.TopicPartition
	acknowledges := false
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			add = append(add, share.TopicPartition{Topic: t.TopicID, Partition: p.PartitionIndex})
			acknowledges = acknowledges || len(p.AcknowledgementBatches) > 0
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, p := range t.Partitions {
			forget = append(forget, share.TopicPartition{Topic: t.TopicID, Partition: p})
		}
	}

	switch {
	case req.ShareAcquireMode != wire.AcquireBatchOptimized && req.ShareAcquireMode != wire.AcquireRecordLimit:
		err = fmt.Errorf("%w: unknown ShareAcquireMode %d", errShareRequest, req.ShareAcquireMode)
	case req.ShareSessionEpoch != wire.ShareSessionOpen:
		s, err = r.s.Shares.Continue(id, req.ShareSessionEpoch)
	case acknowledges:
		err = fmt.Errorf("%w: the request that opens a session cannot acknowledge records", errShareRequest)
	default:
		s, err = r.s.Shares.Open(r.ctx, id, r.id.Via != "")
	}
	if err != nil {
		return s, err
	}
	return s, s.Update(add, forget)
}

// refuseShareFetch responds with a request-level error. At the session limit it first waits, as Kafka does, because
// clients retry at once.
func (r *request) refuseShareFetch(err error, wait time.Duration) listen.Pending {
	resp := &wire.ShareFetchResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
	if !errors.Is(err, share.ErrSessionLimit) {
		return r.respond(resp)
	}
	deadline, draining := time.Now().Add(wait), r.s.Draining
	return r.respondLater(func() bool { return false }, func(ctx context.Context) (wire.Message, error) {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-draining:
		case <-ctx.Done():
		}
		return resp, context.Cause(ctx)
	})
}

// Ready implements listen.Pending. Readiness is unknown without reading.
func (f *pendingShareFetch) Ready() bool { return false }

func (f *pendingShareFetch) throttle(d time.Duration) { f.throttleTime = max(f.throttleTime, d) }

// Finish implements listen.Pending.
func (f *pendingShareFetch) Finish(ctx context.Context, o *listen.Out) error {
	ordered := f.share.Ordered()
	if !ordered {
		if err := f.acks.wait(ctx); err != nil {
			return err
		}
	}

	var results []share.Result
	if f.fetches {
		// The quota is checked before records are acquired, because records that are locked must be sent.
		debt := f.debt(quota.Fetch)
		f.throttle(debt)
		if debt == 0 {
			f.options.Resolve = f.resolve
			f.options.GiveWay = f.memory.lease.Park(f.holder)
			f.options.Worked = f.session.work.Add
			results = f.share.Fetch(ctx, f.options)
			if f.memory.lease.Unpark() && len(results) == 0 {
				f.notePreempted(f.options.Deadline)
			}
		}
	}

	if ordered {
		if err := f.acks.wait(ctx); err != nil {
			for i := range results {
				results[i].Release()
			}
			return err
		}
	}

	// Building and encoding the response count against the request quota. The wait for memory between them does not.
	begin := listen.Now()
	resp, spans, size := f.response(results)
	f.session.work.Since(begin)
	if err := f.reserveSpans(ctx, spans); err != nil {
		return err
	}
	defer f.session.work.Since(listen.Now())
	if size > 0 {
		f.throttle(f.charge(quota.Fetch, size))
	}

	resp.ThrottleTimeMs = throttleMs(f.throttleTime)
	buf, cuts := wire.AppendShareFetchFrame(o.Bytes(), nil, f.corr, resp, f.version)
	o.SetBytes(buf)
	f.s.Requests.Response(wire.KeyShareFetch, resp)
	for i, cut := range cuts {
		for j := range spans[i] {
			o.Splice(cut.At, &spans[i][j])
		}
	}
	return nil
}

// reserveSpans reserves memory for the records that are not in a file: those from tiered storage keep up to twice their
// size alive. It releases the spans if it fails.
func (f *pendingShareFetch) reserveSpans(ctx context.Context, spans [][]engine.Span) error {
	held := 0
	for _, some := range spans {
		for _, s := range some {
			if _, _, inFile := s.File(); !inFile && s.Buffers() != nil {
				held += 2 * s.Size()
			}
		}
	}
	err := f.memory.resize(ctx, f.memory.bytes+held)
	for i := 0; err != nil && i < len(spans); i++ {
		for j := range spans[i] {
			spans[i][j].Release()
		}
	}
	f.memory.stallsAfter(memory.StallTime)
	return err
}

// resolve implements share.FetchOptions.Resolve.
func (f *pendingShareFetch) resolve(at share.TopicPartition) (share.Source, error) {
	t, p, err := f.s.metadata.leaderPartition(nil, at.Topic, true, at.Partition, batch.NoEpoch)
	f.refreshACLs()
	if t != nil {
		err = cmp.Or(f.authorize(acl.Read, acl.Topic, t.Name), err)
	}
	if err == nil {
		err = cmp.Or(p.Err(), f.s.checkCurrent(p))
	}
	if err != nil {
		return share.Source{}, err
	}
	return share.Source{Topic: t.Name, Rules: &t.Rules, Partition: p}, nil
}

// response merges the results of the acknowledgements and of the fetch. It also returns the spans of each partition that
// has records, in the response's order, and their size.
func (f *pendingShareFetch) response(results []share.Result) (_ *wire.ShareFetchResponse, spans [][]engine.Span, size int) {
	type merged struct {
		share.Result
		ackErr error
	}
	all := make([]merged, 0, len(results)+len(f.acks.all))
	for _, x := range results {
		all = append(all, merged{Result: x})
	}
	for _, a := range f.acks.all {
		all = append(all, merged{share.Result{TopicPartition: a.TopicPartition}, a.err})
	}
	order := func(a, b merged) int {
		return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
	}
	slices.SortStableFunc(all, order)

	resp := &wire.ShareFetchResponse{AcquisitionLockTimeoutMs: int32(f.share.LockDuration().Milliseconds())}
	hints := leaderHints{view: &f.s.metadata, listener: f.id.Listener}
	for len(all) > 0 {
		// Merge the entries of one partition. The stable sort has kept the fetch's result, if there is one, in front.
		x := all[0]
		for ; len(all) > 0 && order(x, all[0]) == 0; all = all[1:] {
			x.ackErr = cmp.Or(x.ackErr, all[0].ackErr)
		}

		out := wire.ShareFetchResponsePartition{PartitionIndex: x.Partition, ErrorCode: f.s.codeOf(x.Err), ErrorMessage: message(x.Err),
			AcknowledgeErrorCode: f.s.codeOf(x.ackErr), AcknowledgeErrorMessage: message(x.ackErr)}
		if out.ErrorCode == wire.CodeKafkaStorageError && !errors.Is(x.Err, tier.ErrStore) {
			f.s.Logger.Error("cannot read partition", "topic_id", wire.UUID(x.Topic), "partition", x.Partition, "err", x.Err)
		}
		out.CurrentLeader = hints.ofShare(x.TopicPartition, out.ErrorCode, out.AcknowledgeErrorCode)

		for _, d := range x.Acquired {
			out.AcquiredRecords = append(out.AcquiredRecords,
				wire.AcquiredRecords{FirstOffset: int64(d.First), LastOffset: int64(d.Next - 1), DeliveryCount: d.Count})
		}
		for _, s := range x.Spans {
			out.RecordsSize += s.Size()
		}
		if out.RecordsSize > 0 {
			spans = append(spans, x.Spans)
			size += out.RecordsSize
		}

		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != x.Topic {
			resp.Topics = append(resp.Topics, wire.ShareFetchResponseTopic{TopicID: x.Topic})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, out)
	}
	resp.NodeEndpoints = hints.nodes
	return resp, spans, size
}

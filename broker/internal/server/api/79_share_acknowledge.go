package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

var errShareRequest = errors.New("invalid share request")

// shareAcknowledge applies acknowledgements at once, and responds when they are committed.
func shareAcknowledge(r *request) (listen.Pending, error) {
	var req wire.ShareAcknowledgeRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	id, err := r.shareSessionID(req.GroupID, req.MemberID)
	if err == nil && req.ShareSessionEpoch == wire.ShareSessionOpen {
		err = fmt.Errorf("%w: only ShareFetch opens a session", share.ErrSessionEpoch)
	}
	var session share.Request
	if err == nil {
		session, err = r.s.Shares.Continue(id, req.ShareSessionEpoch)
	}
	if err != nil {
		return r.respond(&wire.ShareAcknowledgeResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}), nil
	}

	acks := r.acknowledgeShares(session.Session, req.Topics, req.IsRenewAck, true)
	if req.ShareSessionEpoch == wire.ShareSessionClose {
		session.Close()
	}

	s, hints := r.s, leaderHints{view: &r.s.metadata, listener: r.id.Listener}
	return r.respondLater(acks.ready, func(ctx context.Context) (wire.Message, error) {
		if err := acks.wait(ctx); err != nil {
			return nil, err
		}

		resp := &wire.ShareAcknowledgeResponse{AcquisitionLockTimeoutMs: int32(session.LockDuration().Milliseconds())}
		for _, a := range acks.all {
			if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != a.Topic {
				resp.Topics = append(resp.Topics, wire.ShareAcknowledgeResponseTopic{TopicID: a.Topic})
			}
			t, code := &resp.Topics[len(resp.Topics)-1], s.codeOf(a.err)
			t.Partitions = append(t.Partitions, wire.ShareAcknowledgeResponsePartition{PartitionIndex: a.Partition,
				ErrorCode: code, ErrorMessage: message(a.err), CurrentLeader: hints.ofShare(a.TopicPartition, code)})
		}
		resp.NodeEndpoints = hints.nodes
		return resp, nil
	}), nil
}

// A session retains its group ID and member ID, so their lengths are limited.
const (
	maxShareGroupID  = 1<<15 - 1
	maxShareMemberID = 255 // clients send a UUID
)

// shareSessionID authorizes and validates the IDs of a ShareFetch or ShareAcknowledge.
func (r *request) shareSessionID(group, member *string) (share.SessionID, error) {
	id := share.SessionID{Principal: r.id.Principal, Group: deref(group), Member: deref(member)}
	if err := cmp.Or(r.authorize(acl.Read, acl.Group, id.Group), r.s.checkShareVersion()); err != nil {
		return id, err
	}
	if id.Group == "" || len(id.Group) > maxShareGroupID || id.Member == "" || len(id.Member) > maxShareMemberID {
		return id, fmt.Errorf("%w: GroupId must have 1 to %d bytes, and MemberId 1 to %d", errShareRequest, maxShareGroupID, maxShareMemberID)
	}
	return id, nil
}

// shareAcks holds the results of a request's acknowledgements, in its order.
type shareAcks struct {
	all      []shareAck
	deadline time.Time
}

type shareAck struct {
	share.TopicPartition
	commit *share.Commit
	err    error
}

// acknowledgeShares applies the acknowledgements of each partition. Those without any get a result only if all is set.
// It waits briefly for a partition that this broker is about to lead.
func (r *request) acknowledgeShares(s *share.Session, topics []wire.ShareRequestTopic, renews, all bool) *shareAcks {
	out := &shareAcks{deadline: time.Now().Add(share.SaveTimeout)}
	var acks []window.Ack
	for _, t := range topics {
		denied := r.authorizeTopic(acl.Read, nil, t.TopicID, true)
		for _, p := range t.Partitions {
			a := shareAck{TopicPartition: share.TopicPartition{Topic: t.TopicID, Partition: p.PartitionIndex}, err: denied}
			if a.err == nil {
				_, _, a.err = r.leaderPartition(nil, t.TopicID, true, p.PartitionIndex, batch.NoEpoch)
			}
			acks = acks[:0]
			for _, b := range p.AcknowledgementBatches {
				acks = append(acks, window.Ack{First: batch.Offset(b.FirstOffset), Last: batch.Offset(b.LastOffset), Types: b.AcknowledgeTypes})
			}
			if a.err == nil && len(acks) > 0 {
				a.commit, a.err = s.Acknowledge(a.TopicPartition, acks, renews)
			}
			if all || len(acks) > 0 {
				out.all = append(out.all, a)
			}
		}
	}
	return out
}

func (x *shareAcks) ready() bool {
	return !slices.ContainsFunc(x.all, func(a shareAck) bool { return !a.commit.Ready() })
}

// wait completes the results. It fails only if ctx ends.
func (x *shareAcks) wait(ctx context.Context) error {
	for i := range x.all {
		if a := &x.all[i]; a.err == nil {
			a.err = a.commit.Wait(ctx, x.deadline)
		}
	}
	return context.Cause(ctx)
}

// ofShare returns the CurrentLeader of a share response's partition that has these error codes.
func (h *leaderHints) ofShare(at share.TopicPartition, codes ...wire.ErrorCode) wire.LeaderIDAndEpoch {
	if slices.Contains(codes, wire.CodeNotLeaderOrFollower) {
		if leader := h.of(nil, at.Topic, true, at.Partition); leader != nil {
			return *leader
		}
	}
	return wire.LeaderIDAndEpoch{LeaderID: -1, LeaderEpoch: -1}
}

package api

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// Errors of a standalone broker, whose only replica of a partition is either the leader or offline.
var (
	errElected        = errors.New("the preferred replica is already the leader")
	errNoPreferred    = errors.New("the preferred replica is offline")
	errNoEligible     = errors.New("the partition is offline and has no other replica")
	errNoReassignment = errors.New("no reassignment is in progress")
	errOnlyVoter      = fmt.Errorf("%w: this broker is standalone", decisions.ErrVoterChange)
)

// Quorum is the state of a standalone broker's metadata log.
type Quorum struct{ Epoch, End, High int64 }

// standalone implements clusterAdmin and clusterState for a broker that is the controller, the only voter and the leader
// of every partition.
type standalone struct {
	view      *metadataView
	endpoints map[string]Endpoint // by listener
	quorum    func() Quorum
}

// Elect explains for each partition why there is nothing to elect.
func (s standalone) Elect(_ context.Context, all []controller.Election, unclean bool) (errs []error, _ error) {
	for _, e := range all {
		errs = append(errs, s.electionError(e, unclean))
	}
	return errs, nil
}

func (s standalone) electionError(e controller.Election, unclean bool) error {
	if err := s.view.exists(e.Topic, e.Partition); err != nil {
		return err
	}
	t := s.view.topics.Topic(e.Topic)
	if t == nil {
		return noTopic(e.Topic) // The topic was deleted after the check.
	}
	_, err := t.Partition(e.Partition)
	switch {
	case err == nil:
		return fmt.Errorf("%w: broker %d", errElected, s.view.node)
	case !unclean:
		return fmt.Errorf("%w: %w", errNoPreferred, err)
	}
	return fmt.Errorf("%w: %w", errNoEligible, err)
}

// Reassign accepts only the current assignment.
func (s standalone) Reassign(_ context.Context, all []controller.Reassignment, _ controller.ReassignOptions) (errs []error, _ error) {
	for _, m := range all {
		err := s.view.exists(m.Topic, m.Partition)
		switch {
		case err != nil:
		case m.Brokers == nil:
			err = fmt.Errorf("%w: there is nothing to cancel", errNoReassignment)
		case !s.isOnly(m.Brokers):
			err = fmt.Errorf("%w: brokers %v were requested, but the only broker is %d", errAssignment, m.Brokers, s.view.node)
		}
		errs = append(errs, err)
	}
	return errs, nil
}

func (s standalone) isOnly(brokers []int32) bool { return slices.Equal(brokers, []int32{s.view.node}) }

func (s standalone) Unregister(_ context.Context, id int32) error {
	if id == s.view.node {
		return fmt.Errorf("%w: it is the only broker", decisions.ErrAlive)
	}
	return fmt.Errorf("%w: broker %d", decisions.ErrNotRegistered, id)
}

func (standalone) AddVoter(context.Context, int32, meta.UUID) error    { return errOnlyVoter }
func (standalone) RemoveVoter(context.Context, int32, meta.UUID) error { return errOnlyVoter }

func (s standalone) checkReplicas(partition int32, brokers []int32) error {
	if !s.isOnly(brokers) {
		return fmt.Errorf("%w: partition %d is assigned to brokers %v, but the only broker is %d", errAssignment,
			partition, brokers, s.view.node)
	}
	return nil
}

func (s standalone) describeQuorum(_ context.Context, now int64, q *wire.DescribeQuorumResponsePartition) error {
	state := s.quorum()
	q.LeaderID, q.LeaderEpoch, q.HighWatermark = s.view.node, int32(state.Epoch), state.High
	q.CurrentVoters = []wire.DescribeQuorumResponseReplica{{ReplicaID: s.view.node, LogEndOffset: state.End,
		LastFetchTimestamp: now, LastCaughtUpTimestamp: now}}
	return nil
}

func (standalone) CatchUp(context.Context)                    {}
func (standalone) CaughtUpWith(context.Context, []int32) bool { return true }
func (standalone) Probe(context.Context, int32)               {}
func (standalone) Suspected(int32) bool                       { return false }
func (standalone) isolated() bool                             { return false }
func (standalone) unreachable(int32) bool                     { return false }
func (s standalone) controller() int32                        { return s.view.node }
func (s standalone) leaderOf(*topics.Topic, int32) int32      { return s.view.node }

func (s standalone) brokers(listener string, _ bool) []node { return []node{s.self(listener)} }

func (s standalone) coordinatorOf(_ *topics.Topic, _, listener string) (node, bool) {
	return s.self(listener), true
}

func (s standalone) self(listener string) node {
	at := s.endpoints[listener]
	return node{id: s.view.node, host: at.Host, port: at.Port}
}

// latestTopic ignores the metadata, where a new topic is rolled back if its logs cannot be created.
func (s standalone) latestTopic(name string) *topics.Topic { return s.view.topics.Topic(name) }

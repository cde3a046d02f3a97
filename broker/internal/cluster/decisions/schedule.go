package decisions

import (
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Schedule decides what the controller's loop does with the partitions, after it has fenced the expired brokers.
type Schedule struct {
	Rebalance time.Duration         // between checks for preferred leader elections; 0: never
	Factor    func(*meta.Topic) int // the replication factor that a topic grows to as brokers join; 0: it does not grow

	scanned    *meta.Image // nil when a scan of the partitions is due
	grown      *meta.Image
	rebalanced time.Time
}

// Task is a decision that the controller starts itself.
type Task struct {
	Reason string
	Decide func(Policy, *meta.Image) []meta.Change
}

// Standby records that this broker is not the controller.
func (s *Schedule) Standby(now time.Time) { s.rebalanced, s.scanned = now, nil }

// Tick makes a scan due, because time or a broker's report may have changed what it would find.
func (s *Schedule) Tick() { s.scanned = nil }

// Scan returns the decisions that are due, in order. ok is false if nothing has changed for Scan or for Transfers.
// Without that check, creating topics in bulk would take quadratic time.
func (s *Schedule) Scan(r Policy, i *meta.Image) (due []Task, ok bool) {
	before := s.scanned
	s.scanned = i
	if i.RolesUnchanged(before) {
		return nil, false
	}
	if len(r.Reconcile(i)) > 0 {
		due = append(due, Task{"topic settings or live brokers changed", Policy.Reconcile})
	}
	if i != s.grown {
		s.grown = i
		due = append(due, Task{"topic grows to its replication factor",
			func(r Policy, i *meta.Image) []meta.Change { return r.IncreaseReplicationFactors(i, s.Factor) }})
		if len(r.ForgetRestoredFactors(i)) > 0 {
			due = append(due, Task{"restored topics have their replication factors back", Policy.ForgetRestoredFactors})
		}
	}
	return due, true
}

// Transfers returns the next partitions to transfer to their preferred leaders. The loop calls it after a Scan, unless
// earlier transfers are in progress. While a link between brokers is cut, leadership is not rebalanced.
func (s *Schedule) Transfers(r Policy, i *meta.Image, linkCut bool, now time.Time) (due []Partition, reason string) {
	if due = r.AwaitingTransfer(i, MaxTransfers); len(due) > 0 {
		return due, "reassignment removes the leader"
	}
	if due = r.Unwritable(i, MaxTransfers); len(due) > 0 {
		return due, "the leader is out of disk space or file descriptors"
	}
	if due = r.ledBy(i, slow, MaxTransfers); len(due) > 0 {
		return due, "the leader is demoted"
	}
	if s.Rebalance <= 0 || now.Sub(s.rebalanced) <= s.Rebalance || linkCut {
		return nil, ""
	}
	due = r.Imbalanced(i, MaxTransfers)
	if len(due) < MaxTransfers { // else the next batch follows at once
		s.rebalanced = now
	}
	return due, "automatic leader rebalance"
}

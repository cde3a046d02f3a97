package share

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

func TestLease(t *testing.T) {
	run(t, map[string]func(*node){
		"S3 a leader that does not know its successor delivers nothing that this one has finished": func(n *node) {
			n.o.Lease = Lease
			n.produce(0, 1, 4)
			n.produce(1, 1, 4) // the successor's replica
			old := n.join("a", 1)
			n.equal("the old leader", old.fetchWith(old.options(1, time.Second)), "0-0#1")
			old.ack(0, 0, accept)
			n.logs[1].SetRole(partition.Standalone(1))
			successor := n.newManager(n.store)
			successor.o.Lease = Lease
			b := n.joinAt(successor, n.logs[1:], "b", 1)
			n.equal("the successor", b.fetchWith(b.options(10, time.Second)), "1-3#1")
			b.ack(1, 3, accept)
			n.equal("the old leader", old.fetchWith(old.options(10, time.Minute)), "")
		},
		"a successor waits for the lease only until it knows that no other leader is left": func(n *node) {
			succeeded := make(chan struct{})
			n.o.Lease, n.o.Succeeded = Lease, func() <-chan struct{} { return succeeded }
			n.produce(0, 1, 1)
			a := n.join("a", 1)
			a.fetch(1, "0-0#1")
			n.failOver()
			waiting := a.poll(1)
			time.Sleep(Lease / 2)
			waiting.is(waits)
			close(succeeded)
			waiting.is("0-0#1")
		},
		"a fetch in progress acquires nothing once the role has changed": func(n *node) {
			n.produce(0, 1, 1)
			a := n.join("a", 1)
			log, _ := newLog(Source{Partition: n.logs[0]})
			p := newPartition(n.Manager, a.key(TopicPartition{topicID, 0}), log)
			n.partitions[p.key] = p
			n.running.Go(p.persist) // without watch, which may be slow
			p.turn <- struct{}{}
			waiting := a.poll(1)
			waiting.is(waits)
			follower := partition.Standalone(1)
			follower.Leader = 1
			n.logs[0].SetRole(follower)
			<-p.turn
			waiting.is(partition.ErrNotLeader.Error())
		},
		"a busy queue needs no Save for it, and a quiet one needs one": func(n *node) {
			n.o.Lease, n.store.delay = Lease, time.Millisecond
			n.produce(0, 1, 4)
			a := n.join("a", 1)
			n.equal("first", a.fetchWith(a.options(1, time.Second)), "0-0#1")
			a.ack(0, 0, accept)
			saves := n.store.saves
			a.fetch(1, "1-1#1")
			time.Sleep(20 * time.Second)
			n.equal("Saves", n.store.saves, saves)
			n.store.delay = 4 * Lease // the Save counts even if it outlasts the lease and the fetch's deadline
			a.fetch(1, "2-2#1")
			n.equal("Saves", n.store.saves, saves+1)
		},
		"locks survive a change of followers, and the Save has the new epoch": func(n *node) {
			n.produce(0, 1, 1)
			a := n.join("a", 1)
			a.fetch(1, "0-0#1")
			for range 2 {
				n.newEpoch(1)
			}
			a.ack(0, 0, renew)
			n.produce(0, 1, 2)
			a.fetch(1, "1-1#1")
			a.ack(0, 1, accept)
			n.failOver()
			a.fetch(10, "2-2#1")
		},
	})
}

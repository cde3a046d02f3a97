package meta

import (
	"slices"
	"testing"
)

func TestLossesShareARecord(t *testing.T) {
	a, b := PartitionID{Topic: UUID{15: 1}}, PartitionID{Topic: UUID{15: 2}}
	i := new(Image)
	apply := func(recs ...record) {
		t.Helper()
		next, err := i.applyAll(mergeLosses(recs))
		if err == nil {
			i, err = DecodeState(next.State())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	lose := func(all ...Loss) []record { return recordsOf(i.RecordLosses(all)) }
	apply(record{kind: topicCreated, id: a.Topic, name: "a", partitions: 1}, record{kind: topicCreated, id: b.Topic, name: "b", partitions: 1})
	apply(lose(Loss{a, 9}, Loss{b, 2})...)
	apply(slices.Concat(lose(Loss{a, 10}), lose(Loss{b, 4}))...)
	if i.LastLoss(a) != 10 || i.LastLoss(b) != 4 || i.LastLoss(PartitionID{a.Topic, lossNodes}) != 0 {
		t.Errorf("after two decisions in one entry: %v", i.BrokerSettings)
	}
	apply(record{kind: topicDeleted, id: a.Topic})
	apply(lose(Loss{b, 6})...)
	if i.LastLoss(a) != 0 || i.LastLoss(b) != 6 {
		t.Errorf("after a deletion: %v", i.BrokerSettings)
	}
}

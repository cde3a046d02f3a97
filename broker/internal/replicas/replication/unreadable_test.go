package replication

import (
	"testing"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

func TestOnlyLastingStorageErrorsBlockAFollower(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	f.fetcher.request()
	p, start := f.partitions[0], time.Now()
	for i, step := range []struct {
		at   time.Duration
		code wire.ErrorCode
		want bool
	}{
		{0, wire.CodeKafkaStorageError, false},
		{unreadableAfter - 1, wire.CodeKafkaStorageError, false},
		{unreadableAfter, wire.CodeKafkaStorageError, true},
		{unreadableAfter, wire.CodeNone, false},
		{2 * unreadableAfter, wire.CodeKafkaStorageError, false}, // the timer restarts
		{3 * unreadableAfter, wire.CodeKafkaStorageError, true},
	} {
		in := response(0, 5, 0)
		in.ErrorCode = step.code
		r := &wire.FetchResponse{Topics: []wire.FetchResponseTopic{{TopicID: wire.UUID(topic), Partitions: []wire.FetchResponsePartition{in}}}}
		if err := f.fetcher.core.HandleResponse(start.Add(step.at), r, nil); err != nil {
			t.Fatal(err)
		}
		if got := p.LeaderUnreadable(); got != step.want {
			t.Fatalf("step %d: LeaderUnreadable is %t", i, got)
		}
	}
	f.role.Epoch++
	p.SetRole(f.role)
	if p.LeaderUnreadable() {
		t.Error("the errors of one leader epoch count in the next")
	}
}

package api

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/wire"
)

func TestTopicThatAMirrorRebuildsIsNotAutoCreated(t *testing.T) {
	f := newFixture(t)
	f.AutoCreate = true
	long := strings.Repeat("x", 249)
	for _, name := range []string{"orders.eu", long[:200]} {
		f.create(t, "__streambus_mirror_old."+name+".AQAAAAAAAAAAAAAAAAAAAA")
	}
	for name, want := range map[string]wire.ErrorCode{
		"orders.eu": wire.CodeUnknownTopicOrPartition, long: wire.CodeUnknownTopicOrPartition,
		"orders": wire.CodeNone, "orders.eu2": wire.CodeNone,
	} {
		var resp wire.MetadataResponse
		f.call(t, 12, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: &name}}, AllowAutoTopicCreation: true}, &resp)
		if got := resp.Topics[0].ErrorCode; got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
	f.create(t, "orders.eu") // as the mirror does
}

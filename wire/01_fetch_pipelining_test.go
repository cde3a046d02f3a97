package wire

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestPipeliningTags pins the encoding of StreamBus's own Fetch fields, and shows that another decoder skips them.
func TestPipeliningTags(t *testing.T) {
	const version = 17
	request := Append(nil, &FetchRequest{Topics: []FetchRequestTopic{{Partitions: []FetchRequestPartition{
		{WindowBytes: 4 << 20, HasConsumers: true, HeldOffset: 9},
	}}}}, version)
	response := Append(nil, &FetchResponse{Topics: []FetchResponseTopic{{Partitions: []FetchResponsePartition{
		{Tags: &FetchResponseTags{Covers: OffsetRange{From: 7, Next: 9}}},
	}}}}, version)
	if tags := "\x03\x90\x4e\x04\x00\x40\x00\x00\x94\x4e\x00\x95\x4e\x08\x00\x00\x00\x00\x00\x00\x00\x09"; !bytes.Contains(request, []byte(tags)) {
		t.Errorf("the request % x lacks % x", request, tags)
	}
	if tags := "\x01\x90\x4e\x10\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x00\x00\x00\x00\x09"; !bytes.Contains(response, []byte(tags)) {
		t.Errorf("the response % x lacks % x", response, tags)
	}
	var req FetchRequest
	if err := req.Decode(version, request); err != nil || req.Topics[0].Partitions[0].WindowBytes != 4<<20 {
		t.Errorf("%+v, %v", req, err)
	}
	if p := req.Topics[0].Partitions[0]; !p.HasConsumers || p.HeldOffset != 9 {
		t.Errorf("%+v", req)
	}
	var resp FetchResponse
	if err := resp.Decode(version, response); err != nil || resp.Topics[0].Partitions[0].Tags.Covers != (OffsetRange{7, 9}) {
		t.Errorf("%+v, %v", resp, err)
	}
	if err := (&kmsg.FetchRequest{Version: version}).ReadFrom(request); err != nil {
		t.Error(err)
	}
	if err := (&kmsg.FetchResponse{Version: version}).ReadFrom(response); err != nil {
		t.Error(err)
	}
}

// TestProducersTag pins the encoding of the producer state that a leader sends to a follower.
func TestProducersTag(t *testing.T) {
	const version = 17
	response := Append(nil, &FetchResponse{Topics: []FetchResponseTopic{{Partitions: []FetchResponsePartition{
		{Tags: &FetchResponseTags{Producers: "state"}},
	}}}}, version)
	if tags := "\x01\x91\x4e\x05state"; !bytes.Contains(response, []byte(tags)) {
		t.Errorf("the response % x lacks % x", response, tags)
	}
	var resp FetchResponse
	if err := resp.Decode(version, response); err != nil || resp.Topics[0].Partitions[0].Tags.Producers != "state" {
		t.Errorf("%+v, %v", resp, err)
	}
	if err := (&kmsg.FetchResponse{Version: version}).ReadFrom(response); err != nil {
		t.Error(err)
	}
}

// TestErasedTag pins the encoding of what a leader says about its compaction.
func TestErasedTag(t *testing.T) {
	const version = 17
	want := Erased{Compacted: 4, Deletes: 3, Producers: 2, Removals: 1}
	response := Append(nil, &FetchResponse{Topics: []FetchResponseTopic{{Partitions: []FetchResponsePartition{
		{Tags: &FetchResponseTags{Erased: &want, Replicated: 5}},
	}}}}, version)
	const zeros = "\x00\x00\x00\x00\x00\x00\x00"
	const tags = "\x02\x92\x4e\x20" + zeros + "\x04" + zeros + "\x03" + zeros + "\x02" + zeros + "\x01" + "\x93\x4e\x08" + zeros + "\x05"
	if !bytes.Contains(response, []byte(tags)) {
		t.Errorf("the response % x lacks % x", response, tags)
	}
	var resp FetchResponse
	if err := resp.Decode(version, response); err != nil || *resp.Topics[0].Partitions[0].Tags.Erased != want ||
		resp.Topics[0].Partitions[0].Tags.Replicated != 5 {
		t.Errorf("%+v, %v", resp, err)
	}
	if err := (&kmsg.FetchResponse{Version: version}).ReadFrom(response); err != nil {
		t.Error(err)
	}
}

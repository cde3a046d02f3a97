package topiccheck

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

func TestFormat(t *testing.T) {
	examples := map[rune]string{'a': "\x00\x00\x00\x00\x07\x02a", 'j': "{}", 't': "text", 'l': "\x00\x00\x00\x00\x07\x00\x00\x01"}
	for part := range capture.Parts {
		profile := func(kinds string) *Profile {
			p, r := &Profile{}, &capture.Record{}
			for _, kind := range kinds {
				*r.Data(part) = []byte(examples[kind])
				p.Add(r)
			}
			return p
		}
		// Each case has the flow's records and the topic's: Avro, JSON, text, a long, or null.
		for c, fits := range map[[2]string]bool{
			{"t", "a"}: false, {"j", "a"}: false, {"a", "j"}: false, {"t", "j--"}: false, {"t", "aaaat"}: false,
			{"a", "a"}: true, {"aat", "a"}: true, {"j", "aaj"}: true, {"j", "t"}: true, {"t", "l"}: true, {"-", "a"}: true, {"t", ""}: true,
		} {
			if err := CheckFormat(profile(c[0]), profile(c[1])); (err == nil) != fits {
				t.Errorf("%ss %q: %v", part, c, err)
			}
		}
	}
}

func TestPlacement(t *testing.T) {
	profile := func(prefix string, partitioners ...func([]byte) int32) *Profile {
		p := &Profile{}
		for i := range 50 {
			for _, partition := range partitioners {
				key := fmt.Append(nil, prefix, i)
				p.Add(&capture.Record{Key: key, Partition: partition(key)})
			}
		}
		return p
	}
	java := func(key []byte) int32 { return gen.Partition(key, 12) }
	three := func(key []byte) int32 { return gen.Partition(key, 3) }
	librdkafka := func(key []byte) int32 { return int32(crc32.ChecksumIEEE(key) % 12) }
	sarama := func(key []byte) int32 { return gen.PartitionBy(plan.FNV1a, key, 12) }
	custom := func(key []byte) int32 { return int32(key[len(key)-1]) % 12 }
	for name, c := range map[string]struct {
		flow, topic *Profile
		byKey       bool
		refusal     string
	}{
		"the same partitioner":      {profile("a", java), profile("a", java), true, ""},
		"a replay of librdkafka":    {profile("a", librdkafka), profile("a", librdkafka), false, ""},
		"keys of its own":           {profile("b", java), profile("a", librdkafka), true, ""},
		"its own keys and its hash": {profile("b", librdkafka), profile("a", java), true, ""},
		"added partitions":          {profile("a", java), profile("a", three), true, ""},
		"keys in any partition":     {profile("a", java), profile("a", librdkafka, three), true, ""},
		"a topic of librdkafka":     {profile("a", java), profile("a", librdkafka), true, `partitioner = "consistent_random"`},
		"a topic of Sarama":         {profile("a", java), profile("a", sarama), true, `partitioner = "fnv1a_random"`},
		"a topic of Java":           {profile("a", sarama), profile("a", java), true, `partitioner = "murmur2_random"`},
		"a custom partitioner":      {profile("a", java), profile("a", custom), true, "use other keys"},
		"another partition count":   {profile("b", three), profile("a", java), false, "hashed over 12 partitions"},
	} {
		if err := CheckPlacement(c.flow, c.topic, 12, c.byKey); !strings.Contains(fmt.Sprint(err), cmp.Or(c.refusal, "<nil>")) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if !profile("a", librdkafka).Hashed(12) || profile("a", three).Hashed(12) {
		t.Error("the keys do not show their partition count")
	}
}

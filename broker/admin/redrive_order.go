package admin

import (
	"context"
	"hash/crc32"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// keyPartitioners are the default partitioners for keys: that of the Java client and franz-go, and that of librdkafka.
var keyPartitioners = [...]func(key []byte, partitions int) int{
	func(key []byte, n int) int {
		return kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&Record{Key: key}, n)
	},
	func(key []byte, n int) int { return int(crc32.ChecksumIEEE(key) % uint32(n)) },
}

// keyPlacement tracks which of keyPartitioners would now send a job of a topic to another partition than it came from.
type keyPlacement [len(keyPartitioners)]bool

// add reports whether none of them explains all the jobs so far.
func (p *keyPlacement) add(key []byte, partition, partitions int32) (moved bool) {
	moved = true
	for i, partitioner := range keyPartitioners {
		p[i] = p[i] || partitioner(key, int(partitions)) != int(partition)
		moved = moved && p[i]
	}
	return moved
}

// checkOrder warns where the jobs of letters would change the order of their keys, beyond following the newer records.
func (r *redriver) checkOrder(ctx context.Context, letters []*deadLetter) {
	for _, l := range letters {
		if r.o.Warn == nil || l.Status != "" || l.job.Key == nil {
			continue
		}
		placement := r.placements[l.Topic]
		if placement == nil {
			placement = new(keyPlacement)
			r.placements[l.Topic] = placement
			s, _ := r.c.Settings(ctx, Resource{Topic: l.Topic}, true, "cleanup.policy") // a redrive needs no permission for that
			if len(s) == 1 && strings.Contains(s[0].Value, "compact") {
				r.warn(l.Topic + " is compacted: a redriven job becomes the latest value of its key, and compaction then " +
					"removes the key's newer records, even unfinished ones")
			}
		}
		if placement.add(l.job.Key, l.Partition, r.partitions[l.Topic]) {
			r.warn("some keys of " + l.Topic + " do not hash to the partitions of their jobs: if partitions were added, those " +
				"jobs return to their old partitions, and are not ordered with the newer records of their keys")
		}
	}
}

// warn passes each warning on once.
func (r *redriver) warn(text string) {
	if r.o.Warn != nil && !r.warned[text] {
		r.warned[text] = true
		r.o.Warn(text)
	}
}

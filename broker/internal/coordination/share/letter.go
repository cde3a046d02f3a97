package share

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// maxLetterBytes is the size of the copies at which a batch of dead letters ends.
const maxLetterBytes = 1 << 20

// causes are the texts of Kafka's header __dlq.errors.message.
var causes = map[window.State]string{
	window.Rejected:  "Offset rejected by client.",
	window.Exhausted: "Offset delivery count exceeded the threshold.",
}

// The values of the header __dlq.errors.copy.missing, which marks a letter that lacks the copy that its group asked for.
const (
	copyDeleted    = "deleted"    // by retention or compaction
	copyUnreadable = "unreadable" // its batch cannot be decoded
)

// letter is the dead letter of one offset.
type letter struct {
	window.Run
	key, value []byte
	headers    []batch.Header // the record's own
	codec      batch.Codec    // of the record's batch
	missing    string         // why it has no copy, if it should have one
}

func lettersOf(dead []window.Run) []letter {
	all := make([]letter, len(dead))
	for i, r := range dead {
		all[i].Run = r
	}
	return all
}

// copyRecords copies records into the first letters, until they have about maxBytes, and returns those. If it cannot
// read the first record, it returns that letter and the error.
func (p *sharePartition) copyRecords(letters []letter, maxBytes int) ([]letter, error) {
	done := 0
	for done < len(letters) && maxBytes > 0 {
		n, err := p.copyBatch(letters[done:], &maxBytes)
		if err != nil && done == 0 {
			return letters[:1], fmt.Errorf("read the record: %w", err)
		} else if err != nil {
			break
		}
		done += n
	}
	return letters[:done], nil
}

// copyBatch copies records from the log's batch that holds the first letter's, and returns how many letters it has
// completed. It subtracts their sizes from room, and stops when there is none.
func (p *sharePartition) copyBatch(letters []letter, room *int) (n int, err error) {
	log := &p.log
	c, err := log.read(p.ctx, nil, letters[0].Range, log.HighWatermark(), 1, false, nil)
	if errors.Is(err, engine.ErrOffsetOutOfRange) && letters[0].First < log.start() {
		letters[0].missing = copyDeleted
		return 1, nil
	} else if err != nil {
		return 0, err
	}
	b, err := c.AppendTo(nil)
	c.Release()
	if err != nil {
		return 0, err
	}
	markUntil := func(next batch.Offset, why string) {
		for ; n < len(letters) && letters[n].First < next; n++ {
			letters[n].missing = why
		}
	}
	if len(b) > 0 {
		err = log.rules.EachRecord(b, func(r batch.Record) bool {
			markUntil(r.Offset, copyDeleted)
			if n < len(letters) && letters[n].First == r.Offset {
				*room -= letters[n].copy(r, batch.Batch(b).Codec())
				n++
			}
			return n < len(letters) && *room > 0
		})
	}
	if err != nil {
		markUntil(c.Range.Next, copyUnreadable)
	} else if *room > 0 {
		markUntil(c.Range.Next, copyDeleted)
	}
	return n, nil
}

// copy copies a record into the letter, and returns its approximate size.
func (x *letter) copy(r batch.Record, c batch.Codec) int {
	const overhead = 256 // of a record with the headers of a letter
	x.key, x.value, x.headers, x.codec = bytes.Clone(r.Key), bytes.Clone(r.Value), r.Headers(), c
	size := overhead + len(x.key) + len(x.value)
	for i, h := range x.headers {
		x.headers[i] = batch.Header{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)}
		size += 2 + len(h.Key) + len(h.Value)
	}
	return size
}

// encode returns letters as a batch of at most maxBytes. It compresses a single letter if it must. Errors:
// ErrLetterRefused.
func (p *sharePartition) encode(letters []letter, maxBytes int) (batch.Batch, error) {
	header := func(name, value string) batch.Header {
		return batch.Header{Key: []byte("__dlq.errors." + name), Value: []byte(value)}
	}
	var builder batch.Builder
	now := p.m.o.Clock.Stamp()
	for _, x := range letters {
		headers := append(slices.Clip(x.headers),
			header("topic", p.log.topic), header("partition", strconv.Itoa(int(p.key.Partition))),
			header("offset", strconv.FormatInt(int64(x.First), 10)), header("group", p.key.Group),
			header("delivery.count", strconv.Itoa(int(x.Count))), header("message", causes[x.State]))
		if x.missing != "" {
			headers = append(headers, header("copy.missing", x.missing))
		}
		builder.Add(now, x.key, x.value, headers...)
	}
	b := builder.Batch()
	if len(b) > maxBytes && len(letters) == 1 {
		b = compress(b, maxBytes, letters[0].codec)
	}
	if len(b) > maxBytes {
		return nil, fmt.Errorf("%w: its letter has %d bytes when compressed; raise the topic's max.message.bytes", ErrLetterRefused, len(b))
	}
	return b, nil
}

// compress returns b with the first compression that makes it fit, or else its smallest form. A producer may have
// compressed the record at any level. Every consumer can read gzip.
func compress(b batch.Batch, maxBytes int, original batch.Codec) batch.Batch {
	smallest, first := b, cmp.Or(original, batch.Gzip)
	best := codec.Levels{Gzip: 9, LZ4: 17, Zstd: 19}
	for _, try := range []struct {
		batch.Codec
		codec.Levels
	}{{first, codec.Levels{}}, {first, best}, {batch.Gzip, best}} {
		packed, err := try.Encode(make([]byte, batch.HeaderSize), try.Codec, b.Records())
		if err == nil && len(packed) < len(smallest) {
			smallest = b.Recoded(packed, try.Codec)
		}
		if len(smallest) <= maxBytes {
			break
		}
	}
	return smallest
}

package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ReceiptTopic returns the topic in which Redrive notes the letters of a dead-letter topic that it has redriven.
//
// A group's offsets could not hold that: a selection leaves gaps, a consumer group's offsets expire, and a share group
// would use up the delivery attempts of the letters that are not selected.
func ReceiptTopic(deadLetterTopic string) string { return deadLetterTopic + ".redriven" }

// receipt is a record of a ReceiptTopic, as JSON.
type receipt struct {
	Group   string `json:"group"`
	Letters string `json:"letters"` // see ParseLetters
	// Newest is the largest timestamp of the letters, in ms. It tells them from those that get the same offsets in a
	// recreated topic. The topic ID would too, but a mirror does not preserve that.
	Newest int64 `json:"newest"`

	// Earlier releases ignore these, and take a claim for a receipt without letters.
	Claim   string `json:"claim,omitempty"`   // the ID of a new claim
	Seconds int32  `json:"seconds,omitempty"` // for which it holds
	Ends    string `json:"ends,omitempty"`    // the ID of the writer's claim, or of an expired one that Claim replaces

	Intent   *intent `json:"intent,omitempty"`
	Resolved bool    `json:"resolved,omitempty"` // every job of the group's earlier intents that was produced has a receipt
	InDoubt  string  `json:"in_doubt,omitempty"` // or is among these letters, whose jobs may have been produced and deleted
}

// letterSet has the Newest of each letter's receipt, by partition and offset.
type letterSet map[[2]int64]int64

func (s letterSet) has(letter *Record) bool {
	newest, ok := s[[2]int64{int64(letter.Partition), letter.Offset}]
	return ok && letter.Timestamp.UnixMilli() <= newest
}

// receipts are the receipts of a dead-letter topic.
type receipts struct {
	c      *Client
	topic  string
	exists bool // the topic

	redriven, inDoubt letterSet // of the letters that still exist

	start, end map[int32]int64 // of the dead-letter topic, when the redrive began
	next       int64           // the offset of the next receipt to read
	holder     claim
	own        string // the ID of this redrive's latest claim

	intents   map[string][]*intent // that are not resolved, by group
	recovered Letters              // whose jobs this redrive has found, but an interrupted one has produced
}

func (c *Client) readReceipts(ctx context.Context, deadLetterTopic string) (*receipts, error) {
	start, end, err := c.offsetRange(ctx, ConsumeOptions{Topic: deadLetterTopic, From: Position{Kind: AtStart}})
	if err != nil {
		return nil, err
	}
	r := &receipts{c: c, topic: ReceiptTopic(deadLetterTopic), start: start, end: end,
		redriven: letterSet{}, inDoubt: letterSet{}, intents: map[string][]*intent{}}
	call, done := c.withTimeout(ctx)
	defer done()
	if _, err := c.lookupTopics(call, []string{r.topic}); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return r, nil
	}
	r.exists = true
	return r, r.read(ctx)
}

// read reads the receipts that are new since the previous call.
func (r *receipts) read(ctx context.Context) error {
	o := ConsumeOptions{Topic: r.topic, Partitions: []int32{0}, From: Position{Kind: AtStart}, ToEnd: true}
	if r.next > 0 {
		o.From = Position{Kind: AtOffset, Offset: r.next}
	}
	_, err := r.c.Consume(ctx, o, func(rec *Record) error {
		var x receipt
		err := json.Unmarshal(rec.Value, &x)
		if err = cmp.Or(err, r.note(r.redriven, x.Letters, x.Newest), r.note(r.inDoubt, x.InDoubt, x.Newest)); err != nil {
			return fmt.Errorf("offset %d of %s is not a receipt, and only redrive may write to that topic: %v", rec.Offset, r.topic, err)
		}
		if x.Intent != nil {
			r.intents[x.Group] = append(r.intents[x.Group], x.Intent)
		} else if x.Resolved && x.Ends == r.holder.id { // a writer that has lost its claim may not know all intents
			delete(r.intents, x.Group)
		}
		r.holder.observe(x, rec.Timestamp, time.Now())
		r.next = rec.Offset + 1
		return nil
	})
	return cmp.Or(err, ctx.Err())
}

// note adds those letters of a list that still exist to a set.
func (r *receipts) note(set letterSet, list string, newest int64) error {
	letters, err := ParseLetters(list)
	for _, l := range letters {
		for o := max(l.First, r.start[l.Partition]); o <= l.Last && o < r.end[l.Partition]; o++ {
			at := [2]int64{int64(l.Partition), o}
			set[at] = max(set[at], newest)
		}
	}
	return err
}

// covers reports whether a letter existed when the redrive began. The receipts of later ones are not kept.
func (r *receipts) covers(letter *Record) bool { return letter.Offset < r.end[letter.Partition] }

// create creates the topic if necessary.
func (r *receipts) create(ctx context.Context) error {
	if r.exists {
		return nil
	}
	forever := map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
	if _, err := r.c.CreateTopics(ctx, NewTopic{Partitions: 1, Replication: -1, Settings: forever, IfNotExists: true}, r.topic); err != nil {
		return fmt.Errorf("redrive needs a topic in which it notes the redriven letters: %w", err)
	}
	r.exists = true
	return nil
}

// write notes that letters are redriven, and ends the claim. resolved says that no other job can have been produced.
func (r *receipts) write(ctx context.Context, group string, letters []*deadLetter, resolved bool) error {
	ranges, newest := rangesOf(letters)
	return r.append(ctx, receipt{Group: group, Letters: ranges.String(), Newest: newest, Ends: r.own, Resolved: resolved})
}

// rangesOf returns the offsets of letters in their order, and their largest timestamp in ms.
func rangesOf(letters []*deadLetter) (ranges Letters, newest int64) {
	for _, l := range letters {
		rec := l.letter
		ranges, newest = ranges.add(LetterRange{rec.Partition, rec.Offset, rec.Offset}), max(newest, rec.Timestamp.UnixMilli())
	}
	return ranges, newest
}

func (r *receipts) append(ctx context.Context, x receipt) error {
	var line bytes.Buffer
	if err := json.NewEncoder(&line).Encode(x); err != nil {
		return err
	}
	_, err := r.c.Produce(ctx, ProduceOptions{Topic: r.topic, Layout: "%v\n"}, &line)
	return err
}

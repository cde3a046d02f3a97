package admin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The settings and headers of dead letters (KIP-1191).
const (
	deadLetterSetting = "errors.deadletterqueue.topic.name"
	deadLetterCreate  = "errors.deadletterqueue.auto.create.topics.enable"
	deadLetterHeader  = "__dlq.errors."
)

// deadLetterFields are the headers that every letter has, after deadLetterHeader.
var deadLetterFields = []string{"topic", "partition", "offset", "group", "delivery.count", "message"}

// deadLetter is a record of a dead-letter topic.
type deadLetter struct {
	Redriven
	letter     *Record
	job        *Record     // key, value and headers; nil until it is read, if the letter has no copy
	duplicates *deadLetter // an earlier letter for the same job
}

// jobID names the record of a job.
type jobID struct {
	topic     string
	partition int32
	offset    int64
}

// jobIdentity is equal for the letters of the same job. The offset is not enough, because a recreated topic or a
// truncated log reuses it for another job.
type jobIdentity struct {
	jobID
	content [sha256.Size]byte
}

// identity needs the job.
func (l *deadLetter) identity() jobIdentity {
	h := sha256.New()
	add := func(field []byte) {
		fmt.Fprintln(h, field == nil, len(field))
		h.Write(field)
	}
	add(l.job.Key)
	add(l.job.Value)
	for _, header := range l.job.Headers {
		add([]byte(header.Key))
		add(header.Value)
	}
	return jobIdentity{jobID{l.Topic, l.Partition, l.Offset}, [sha256.Size]byte(h.Sum(nil))}
}

func (l *deadLetter) fail(reason string) { l.Status = "failed: " + reason }

// lacksJob reports whether the original record has yet to be read.
func (l *deadLetter) lacksJob() bool { return l.job == nil && l.Status == "" }

// parseDeadLetter reports whether a record is a dead letter, and of which group. The broker's headers are the last ones,
// each once. Any before them belong to the job, which may itself be a letter.
func parseDeadLetter(rec *Record) (l *deadLetter, group string, ok bool) {
	own, n := map[string]string{}, len(rec.Headers)
	missing := func(name string) bool { _, found := own[name]; return !found }
	for ; n > 0 && slices.ContainsFunc(deadLetterFields, missing); n-- {
		name, ours := strings.CutPrefix(rec.Headers[n-1].Key, deadLetterHeader)
		if !ours || !missing(name) || name == "copy.missing" && len(own) > 0 {
			break
		}
		own[name] = string(rec.Headers[n-1].Value)
	}
	partition, partitionErr := strconv.ParseUint(own["partition"], 10, 31)
	offset, offsetErr := strconv.ParseUint(own["offset"], 10, 63)
	if partitionErr != nil || offsetErr != nil || own["topic"] == "" {
		return nil, "", false
	}
	l = &deadLetter{letter: rec, Redriven: Redriven{Letter: fmt.Sprintf("%d:%d", rec.Partition, rec.Offset),
		Time: rec.Timestamp.UTC().Format(time.RFC3339), Topic: own["topic"], Partition: int32(partition), Offset: int64(offset),
		Cause: "exhausted"}}
	l.Attempts, _ = strconv.Atoi(own["delivery.count"])
	if strings.Contains(own["message"], "rejected") {
		l.Cause = "rejected"
	}
	if rec.Key != nil || rec.Value != nil || n > 0 { // a job without any of them looks like a letter without a copy
		l.job = &Record{Key: rec.Key, Value: rec.Value, Headers: rec.Headers[:n]}
	}
	return l, own["group"], true
}

// cloneContent returns a record with copies of the key, value and headers.
func cloneContent(rec *Record) *Record {
	out := &Record{Key: bytes.Clone(rec.Key), Value: bytes.Clone(rec.Value)}
	for _, h := range rec.Headers {
		out.Headers = append(out.Headers, Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return out
}

// Letters selects records of a dead-letter topic.
type Letters []LetterRange

// LetterRange is the offsets First to Last, inclusive, of a partition.
type LetterRange struct {
	Partition   int32
	First, Last int64
}

// ParseLetters parses a list of PARTITION:OFFSET and PARTITION:FIRST-LAST, separated by commas or spaces.
func ParseLetters(s string) (all Letters, err error) {
	for _, item := range strings.Fields(strings.ReplaceAll(s, ",", " ")) {
		p, offsets, _ := strings.Cut(item, ":")
		from, to, isRange := strings.Cut(offsets, "-")
		if !isRange {
			to = from
		}
		partition, partitionErr := strconv.ParseUint(p, 10, 31)
		first, firstErr := strconv.ParseUint(from, 10, 62)
		last, lastErr := strconv.ParseUint(to, 10, 62)
		if cmp.Or(partitionErr, firstErr, lastErr) != nil || last < first {
			return nil, fmt.Errorf("%w: %q is not PARTITION:OFFSET or PARTITION:FIRST-LAST, as in 0:17 or 0:17-20", ErrOptions, item)
		}
		all = all.add(LetterRange{int32(partition), int64(first), int64(last)})
	}
	return all, nil
}

// add appends a range, or extends the last one.
func (all Letters) add(r LetterRange) Letters {
	if n := len(all); n > 0 && all[n-1].Partition == r.Partition && all[n-1].Last+1 == r.First {
		all[n-1].Last = r.Last
		return all
	}
	return append(all, r)
}

// String returns the form that ParseLetters reads.
func (all Letters) String() string {
	items := make([]string, len(all))
	for i, r := range all {
		items[i] = fmt.Sprintf("%d:%d", r.Partition, r.First)
		if r.Last > r.First {
			items[i] += fmt.Sprint("-", r.Last)
		}
	}
	return strings.Join(items, ",")
}

func (all Letters) count() (n int64) {
	for _, r := range all {
		n += r.Last - r.First + 1
	}
	return n
}

// cut returns the first n letters, and the others.
func (all Letters) cut(n int64) (first, rest Letters) {
	for _, r := range all {
		taken := min(n, r.Last-r.First+1)
		if taken > 0 {
			first = append(first, LetterRange{r.Partition, r.First, r.First + taken - 1})
		}
		if r.First+taken <= r.Last {
			rest = append(rest, LetterRange{r.Partition, r.First + taken, r.Last})
		}
		n -= taken
	}
	return first, rest
}

func (all Letters) contains(partition int32, offset int64) bool {
	return slices.ContainsFunc(all, func(r LetterRange) bool { return r.Partition == partition && r.First <= offset && offset <= r.Last })
}

// checkDeadLetterTopic refuses two mistakes that brokers only report: a dead-letter topic that does not exist, which a
// tool may create afterwards, and one among the topics that the group consumes. What it cannot look up passes.
func (c *Client) checkDeadLetterTopic(ctx context.Context, group, topic string) error {
	if c.isShareGroup(ctx, group) {
		if consumed, _ := c.shareTopics(ctx, group); consumed[topic] {
			return fmt.Errorf("%w: %s=%s cannot work: group %s consumes that topic, so its dead letters would fail again without end",
				ErrOptions, deadLetterSetting, topic, group)
		}
	}
	if _, err := c.lookupTopics(ctx, []string{topic}); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil
	}
	brokers, err := c.kadm.ListBrokers(ctx)
	if err != nil || len(brokers) == 0 {
		return nil
	}
	if s, err := c.Settings(ctx, Resource{Broker: fmt.Sprint(brokers[0].NodeID)}, true, deadLetterCreate); err == nil &&
		len(s) == 1 && s[0].Value == "true" {
		return nil
	}
	return fmt.Errorf("%w: %s=%s cannot work: the topic does not exist; first run "+
		"`streambus topic create %[3]s --config errors.deadletterqueue.group.enable=true`", ErrOptions, deadLetterSetting, topic)
}

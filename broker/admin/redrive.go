package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// RedriveOptions configure [Client.Redrive]. A letter is selected if it meets all the conditions.
type RedriveOptions struct {
	Group           string
	DeadLetterTopic string // default: the group's errors.deadletterqueue.topic.name

	Topic   string             // only the jobs of this topic; default: of those in which the group has offsets
	From    Position           // in the dead-letter topic; the zero value is offset 0
	Letters Letters            // only these; empty means all
	Filter  func(*Record) bool // gets the job's key and value, and the letter's headers and timestamp
	Max     int                // 0 means no limit
	Again   bool               // include the letters that were, or may have been, redriven before

	DryRun   bool
	Progress func(redriven int) // optional; called with the number so far
	// Warn is optional. It learns of jobs that would change the order of their keys, also in a dry run, and of a wait for
	// another redrive.
	Warn func(text string)
}

// Redriven is a dead letter, and what became of it.
type Redriven struct {
	Letter    string `json:"letter"` // PARTITION:OFFSET in the dead-letter topic
	Time      string `json:"time"`   // of the letter
	Topic     string `json:"topic"`  // this and the next two name the job that failed
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Attempts  int    `json:"attempts"`
	Cause     string `json:"cause"` // rejected or exhausted
	Key       string `json:"key"`
	Status    string `json:"status"` // one of the constants, or "failed: " and the reason
}

// The values of Redriven.Status, other than failures.
const (
	StatusRedriven  = "redriven"
	StatusPending   = "pending"   // in a dry run
	StatusDuplicate = "duplicate" // of an earlier letter, as a broker's crash can leave; the job is produced once

	statusTaken   = "taken"            // by a concurrent redrive; such a letter has no row
	statusInDoubt = "failed: in doubt" // an interrupted redrive may have produced the job
)

// maxClockSkew is by how much the clock of a producer, or of another redrive, may differ.
const maxClockSkew = time.Minute

// Limits of the letters that are redriven together.
const (
	redriveLetters = 1000
	redriveBytes   = 16 << 20
)

// Redrive produces the jobs of a share group's dead letters again, to their original partitions, with their keys, values
// and headers. It reads the original record if a letter has no copy. All groups of the topic see these new records.
//
// It handles the letters that exist when it starts. Once their jobs are acknowledged, it notes them in the topic
// ReceiptTopic, which it creates, so that later calls skip them. A letter that fails stays pending and holds back no
// other. The rows are in the order of each partition of the dead-letter topic, and are valid even with an error.
//
// If ctx ends, it finishes the chunk of letters that it has begun. If the process or a broker is killed, the next call
// finds the jobs that were produced without a receipt, reports their letters as redriven, and does not repeat them. If
// those jobs may have been deleted since, their letters fail until a call with Again.
//
// Concurrent calls take turns, and each skips the letters that another has redriven meanwhile.
func (c *Client) Redrive(ctx context.Context, o RedriveOptions) ([]Redriven, error) {
	r := &redriver{c: c, o: o, first: map[jobIdentity]*deadLetter{}, senders: map[[2]string]*sender{},
		placements: map[string]*keyPlacement{}, warned: map[string]bool{}}
	defer func() {
		for _, s := range r.senders {
			s.client.Close()
		}
	}()
	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	_, err := c.Consume(ctx, ConsumeOptions{Topic: r.o.DeadLetterTopic, From: o.From, ToEnd: true}, func(rec *Record) error {
		r.add(rec)
		if len(r.chunk) < redriveLetters && r.bytes < redriveBytes {
			return nil
		}
		return r.flush(ctx)
	})
	if err == nil && ctx.Err() == nil {
		err = r.flush(ctx)
	}
	if errors.Is(err, errDone) {
		err = nil
	}
	err = cmp.Or(err, ctx.Err())
	return r.rows, errors.Join(err, r.failures())
}

// failures describes the letters that stay pending, if any.
func (r *redriver) failures() (err error) {
	doubted := int(r.inDoubt.count())
	if doubted > 0 {
		err = fmt.Errorf("%d of the dead letters are in doubt, and stay pending: an interrupted redrive may have produced their "+
			"jobs, and the records that would show it were deleted; if those jobs have not run, or may run twice, "+
			"repeat `streambus group redrive` with --again --letters %s", doubted, r.inDoubt)
	}
	if r.failed > doubted {
		err = errors.Join(err, fmt.Errorf("%d of the dead letters cannot be redriven, and stay pending; the first, %s, %s",
			r.failed-doubted, r.firstFailure.Letter, r.firstFailure.Status))
	}
	return err
}

// PendingLetters counts a group's dead letters that have not been redriven. Of the options, it uses only Group,
// DeadLetterTopic and Topic.
func (c *Client) PendingLetters(ctx context.Context, o RedriveOptions) (n int, err error) {
	r := &redriver{c: c, o: RedriveOptions{Group: o.Group, DeadLetterTopic: o.DeadLetterTopic, Topic: o.Topic}}
	if err := r.prepare(ctx); err != nil {
		return 0, err
	}
	_, err = c.Consume(ctx, ConsumeOptions{Topic: r.o.DeadLetterTopic, From: Position{Kind: AtStart}, ToEnd: true}, func(rec *Record) error {
		r.add(rec)
		n, r.chunk = n+len(r.chunk), r.chunk[:0]
		return nil
	})
	return n, cmp.Or(err, ctx.Err())
}

// redriver is the state of a Redrive call.
type redriver struct {
	c          *Client
	o          RedriveOptions
	topics     map[string]bool  // whose jobs it may read and produce: a letter alone does not vouch for its topic
	partitions map[string]int32 // their number, for those of topics that exist
	receipts   *receipts
	senders    map[[2]string]*sender    // by topic and compression
	placements map[string]*keyPlacement // by topic
	warned     map[string]bool
	waited     bool
	uncertain  bool // a job that was not acknowledged may have been produced

	chunk []*deadLetter
	bytes int // of chunk
	first map[jobIdentity]*deadLetter

	jobsRead, bytesRead int64 // of original records; their mean size bounds the next read

	rows             []Redriven
	redriven, failed int
	inDoubt          Letters  // among the failed
	firstFailure     Redriven // of the others
}

func (r *redriver) prepare(ctx context.Context) (err error) {
	if r.o.Max < 0 {
		return fmt.Errorf("%w: the maximum number of letters is negative", ErrOptions)
	}
	if r.o.DeadLetterTopic == "" {
		all, err := r.c.Settings(ctx, Resource{Group: r.o.Group}, true, deadLetterSetting)
		if err != nil {
			return err
		}
		if len(all) == 0 || all[0].Value == "" {
			return fmt.Errorf("%w: group %s has no dead-letter topic (%s); check its name, or name the topic that it had",
				ErrOptions, r.o.Group, deadLetterSetting)
		}
		r.o.DeadLetterTopic = all[0].Value
	}
	r.topics = map[string]bool{r.o.Topic: true}
	if r.o.Topic == "" {
		if r.topics, err = r.c.shareTopics(ctx, r.o.Group); err != nil {
			return err
		}
	}
	if err := r.countPartitions(ctx); err != nil {
		return err
	}
	if r.receipts, err = r.c.readReceipts(ctx, r.o.DeadLetterTopic); err == nil && r.o.Again {
		clear(r.receipts.redriven) // only those of a concurrent redrive count
	}
	return err
}

func (r *redriver) countPartitions(ctx context.Context) error {
	if len(r.topics) == 0 { // a lookup would return all topics
		return nil
	}
	ctx, done := r.c.withTimeout(ctx)
	defer done()
	found, err := r.c.lookupTopics(ctx, slices.Collect(maps.Keys(r.topics)))
	if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	r.partitions = map[string]int32{}
	for _, t := range found {
		r.partitions[t.Topic] = int32(len(t.Partitions))
	}
	return nil
}

// add adds a record of the dead-letter topic to the chunk, if it is a selected letter of the group.
func (r *redriver) add(rec *Record) {
	l, group, ok := parseDeadLetter(rec)
	if ok && group == r.o.Group && (r.o.Topic == "" || r.o.Topic == l.Topic) && r.receipts.covers(rec) && !r.receipts.redriven.has(rec) &&
		(len(r.o.Letters) == 0 || r.o.Letters.contains(rec.Partition, rec.Offset)) {
		switch n := r.partitions[l.Topic]; {
		case !r.topics[l.Topic]:
			l.fail("the group has no offsets in this topic; name the topic (--topic) to redrive its jobs anyway")
		case n == 0:
			l.fail("the job's topic does not exist; create it again")
		case l.Partition >= n:
			l.fail(fmt.Sprintf("the job's partition does not exist; give the topic at least %d partitions", int64(l.Partition)+1))
		}
		r.chunk, r.bytes = append(r.chunk, l), r.bytes+sizeOf(rec)
	}
}

// flush redrives the chunk. It returns errDone at Max letters.
func (r *redriver) flush(ctx context.Context) error {
	for r.bytes = 0; len(r.chunk) > 0; {
		n, err := r.readJobs(ctx, r.chunk)
		if err != nil {
			return err
		}
		letters := r.filter(r.chunk[:n])
		err = r.redrive(ctx, letters)
		r.report(letters)
		r.chunk = slices.Delete(r.chunk, 0, n)
		if err != nil {
			return err
		}
		if r.o.Max > 0 && len(r.rows)-r.failed >= r.o.Max {
			return errDone
		}
	}
	return nil
}

// filter applies the conditions that need the jobs, and finds the duplicates. Letters that have failed do not count
// towards Max, or they would hold back the others in every call.
func (r *redriver) filter(letters []*deadLetter) (selected []*deadLetter) {
	left := r.o.Max - (len(r.rows) - r.failed)
	for _, l := range letters {
		if r.o.Max > 0 && left == 0 {
			break
		}
		if l.job != nil {
			l.letter.Key, l.letter.Value, l.Key = l.job.Key, l.job.Value, string(l.job.Key)
		}
		if r.o.Filter != nil && !r.o.Filter(l.letter) {
			continue
		}
		selected = append(selected, l)
		if l.Status == "" {
			left--
			id := l.identity()
			if l.duplicates = r.first[id]; l.duplicates == nil {
				r.first[id] = l
			}
		}
	}
	return selected
}

// redrive produces the jobs of letters, and then writes the receipt for those that were acknowledged.
func (r *redriver) redrive(ctx context.Context, letters []*deadLetter) (err error) {
	r.checkOrder(ctx, letters)
	claims := !r.o.DryRun && slices.ContainsFunc(letters, func(l *deadLetter) bool { return l.Status == "" })
	if claims { // a missing permission also shows here, before any job is produced
		deadline, err := r.receipts.claimResolved(ctx, r.o.Group, r.waiting)
		if err != nil {
			return err
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(context.WithoutCancel(ctx), deadline) // an abandoned job would get no receipt
		defer cancel()
	}
	byTopic := map[string][]*deadLetter{}
	for _, l := range letters {
		switch {
		case r.receipts.redriven.has(l.letter) && r.receipts.recovered.contains(l.letter.Partition, l.letter.Offset):
			l.Status, l.duplicates = StatusRedriven, nil
			r.warn("an interrupted redrive had produced some of these jobs, and they were not produced again")
		case r.receipts.redriven.has(l.letter):
			l.Status, l.duplicates = statusTaken, nil
		case l.Status != "" || l.duplicates != nil:
		case r.receipts.inDoubt.has(l.letter) && !r.o.Again:
			l.Status = statusInDoubt
		case r.o.DryRun:
			l.Status = StatusPending
		default:
			byTopic[l.Topic] = append(byTopic[l.Topic], l)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if err == nil {
			err = r.produce(ctx, byTopic[topic])
		}
	}
	var done []*deadLetter
	for _, l := range letters {
		if l.duplicates != nil {
			if l.Status = l.duplicates.Status; l.Status == StatusRedriven || l.Status == StatusPending || l.Status == statusTaken {
				l.Status = StatusDuplicate
			}
		}
		if !r.o.DryRun && (l.Status == StatusRedriven || l.Status == StatusDuplicate) {
			done = append(done, l)
		}
	}
	if claims { // even after an interrupt
		noted := r.receipts.write(context.WithoutCancel(ctx), r.o.Group, done, !r.uncertain)
		if noted != nil && len(done) > 0 {
			err = errors.Join(err, fmt.Errorf("%d jobs are produced, but their letters count as pending until the next redrive: %w",
				len(done), noted))
		}
	}
	return err
}

// waiting warns once of a wait for another redrive's claim.
func (r *redriver) waiting(atMost time.Duration) {
	if !r.waited {
		r.waited = true
		r.warn(fmt.Sprintf("taking turns with another redrive of %s; if that one was killed, this one continues in %v",
			r.o.DeadLetterTopic, atMost.Round(time.Second)))
	}
}

// report adds the rows of the letters that have an outcome, and frees their records.
func (r *redriver) report(letters []*deadLetter) {
	for _, l := range letters {
		at := LetterRange{l.letter.Partition, l.letter.Offset, l.letter.Offset}
		l.letter, l.job = nil, nil
		switch l.Status {
		case "", statusTaken:
			continue
		case StatusRedriven:
			r.redriven++
		case StatusPending, StatusDuplicate:
		case statusInDoubt:
			r.failed, r.inDoubt = r.failed+1, r.inDoubt.add(at)
		default:
			r.failed, r.firstFailure = r.failed+1, cmp.Or(r.firstFailure, l.Redriven)
		}
		r.rows = append(r.rows, l.Redriven)
	}
	if r.o.Progress != nil {
		r.o.Progress(r.redriven)
	}
}

func tooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

// refused reports whether a topic has rejected a record for its content.
func refused(err error) bool { return tooLarge(err) || errors.Is(err, kerr.InvalidRecord) }

// produce produces the jobs of one topic, in order within each partition. A job that the topic refuses fails alone.
func (r *redriver) produce(ctx context.Context, letters []*deadLetter) error {
	rest, err := r.send(ctx, letters, "none")
	if !refused(err) {
		return err
	}
	byPartition := lettersByPartition(rest)
	for _, partition := range slices.Sorted(maps.Keys(byPartition)) {
		if err := r.producePartition(ctx, byPartition[partition]); err != nil {
			return err
		}
	}
	return nil
}

// lettersByPartition groups letters by the partitions of their jobs, and keeps their order.
func lettersByPartition(letters []*deadLetter) map[int32][]*deadLetter {
	all := map[int32][]*deadLetter{}
	for _, l := range letters {
		all[l.Partition] = append(all[l.Partition], l)
	}
	return all
}

// producePartition produces the jobs of one partition in order, and fails those that the topic refuses.
func (r *redriver) producePartition(ctx context.Context, letters []*deadLetter) (err error) {
	for len(letters) > 0 {
		letters, err = r.send(ctx, letters, "none")
		if !refused(err) {
			return err
		}
		for _, compression := range []string{"none", "gzip", "zstd"} { // its producer may have compressed it
			if _, err = r.send(ctx, letters[:1], compression); !tooLarge(err) {
				break
			}
		}
		if refused(err) {
			letters[0].fail(err.Error())
		} else if err != nil {
			return err
		}
		letters = letters[1:]
	}
	return nil
}

// send produces jobs of one topic, and returns the letters whose jobs were not acknowledged.
func (r *redriver) send(ctx context.Context, letters []*deadLetter, compression string) (rest []*deadLetter, err error) {
	topic := letters[0].Topic
	key, what := [2]string{topic, compression}, "produce to "+topic
	s := r.senders[key]
	if s == nil {
		call, done := r.c.withTimeout(ctx)
		defer done()
		if _, err := r.c.lookupTopics(call, []string{topic}); err != nil { // a sender would create it
			return letters, err
		}
		if s, err = r.c.sender(ProduceOptions{Topic: topic, Compression: compression}); err != nil {
			return letters, err
		}
		r.senders[key], err = s, s.begin(ctx)
	}
	jobs := make(chan *Record, len(letters))
	for _, l := range letters {
		jobs <- &Record{Partition: l.Partition, Key: l.job.Key, Value: l.job.Value, Headers: l.job.Headers}
	}
	close(jobs)
	clear(s.by)
	s.onProducerID = func(ctx context.Context) error {
		_, rest := splitAcknowledged(s, letters)
		return r.receipts.intend(ctx, r.o.Group, s, rest)
	}
	if err == nil {
		err = s.onProducerID(ctx)
	}
	if err == nil {
		err = s.run(ctx, jobs)
	}
	// The other partitions finish on this sender, because a new one would duplicate a batch whose outcome is unknown.
	for refused(err) && s.drop(refused) {
		err = cmp.Or(s.drain(ctx), err)
	}
	acknowledged, rest := splitAcknowledged(s, letters)
	for _, l := range acknowledged {
		l.Status = StatusRedriven
	}
	if err != nil { // it may still hold records, and its sequence numbers are uncertain
		rejected := refused(err) || IsDenied(err)
		r.uncertain = r.uncertain || !rejected || slices.ContainsFunc(s.queues, func(q partitionQueue) bool {
			return q.sealed != nil && q.ambiguous
		})
		s.client.Close()
		delete(r.senders, key)
		return rest, r.c.explain(what, err)
	}
	return nil, nil
}

// splitAcknowledged separates the letters whose jobs a sender has had acknowledged from the others.
func splitAcknowledged(s *sender, letters []*deadLetter) (acknowledged, rest []*deadLetter) {
	counted := map[int32]int64{}
	for _, l := range letters {
		counted[l.Partition]++
		if p := s.by[l.Partition]; p != nil && counted[l.Partition] <= p.Records {
			acknowledged = append(acknowledged, l)
		} else {
			rest = append(rest, l)
		}
	}
	return acknowledged, rest
}

// readJobs reads the original records of the first letters that have no copy, up to about redriveBytes. It returns how
// many letters are complete, which is at least one.
func (r *redriver) readJobs(ctx context.Context, letters []*deadLetter) (complete int, err error) {
	room := redriveBytes
	for i, l := range letters {
		for l.lacksJob() {
			if room <= 0 && i > 0 {
				return i, nil
			}
			if err := r.readFrom(ctx, l.Topic, r.nextJobs(letters[i:], room), &room); err != nil {
				return 0, err
			}
		}
	}
	return len(letters), nil
}

// nextJobs selects the letters for one read, by partition and in the order of their offsets. It considers as many
// letters of the first one's topic as are likely to fit into room.
func (r *redriver) nextJobs(letters []*deadLetter, room int) map[int32][]*deadLetter {
	const near = 10_000 // offsets that are cheaper to read than to skip
	limit := 1
	if r.jobsRead > 0 {
		limit = max(1, room/int(r.bytesRead/r.jobsRead))
	}
	var selected []*deadLetter
	for _, l := range letters {
		if l.lacksJob() && l.Topic == letters[0].Topic && len(selected) < limit {
			selected = append(selected, l)
		}
	}
	wanted := lettersByPartition(selected)
	for partition, run := range wanted {
		slices.SortStableFunc(run, func(a, b *deadLetter) int { return cmp.Compare(a.Offset, b.Offset) })
		n := 1
		for n < len(run) && run[n].Offset-run[n-1].Offset <= near {
			n++
		}
		wanted[partition] = run[:n]
	}
	return wanted
}

// readFrom reads the jobs from nextJobs while there is room. It completes or fails at least one letter.
func (r *redriver) readFrom(ctx context.Context, topic string, wanted map[int32][]*deadLetter, room *int) error {
	const gone = "the letter has no copy of its job, and the original record was deleted"
	spans := map[int32]offsetSpan{}
	for partition, run := range wanted {
		spans[partition] = offsetSpan{run[0].Offset, run[len(run)-1].Offset}
	}
	err := r.c.consumeSpans(ctx, ConsumeOptions{Topic: topic}, spans, func(rec *Record) error {
		run := wanted[rec.Partition]
		for ; len(run) > 0 && run[0].Offset <= rec.Offset; run = run[1:] {
			if l := run[0]; l.Offset < rec.Offset {
				l.fail(gone)
			} else if rec.Timestamp.After(l.letter.Timestamp.Add(maxClockSkew)) {
				l.fail("the letter has no copy of its job, and the record at that offset is newer than the letter; was the topic recreated?")
			} else {
				l.job = cloneContent(rec) // rec keeps its whole batch in memory
				*room -= sizeOf(rec)
				r.jobsRead, r.bytesRead = r.jobsRead+1, r.bytesRead+int64(sizeOf(rec))
			}
		}
		wanted[rec.Partition] = run
		if *room <= 0 {
			return errDone
		}
		return nil
	})
	if errors.Is(err, errDone) {
		return nil
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	for _, run := range wanted {
		for _, l := range run {
			l.fail(gone)
		}
	}
	return nil
}

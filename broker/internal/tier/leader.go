package tier

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/broker/internal/tier/status"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// localLog is a local replica. The methods are those of partition.Partition, engine.Log and engine.Log.
type localLog interface {
	Start() batch.Offset
	Ends() (high, stable batch.Offset)
	End() batch.Offset
	Settled() bool
	Read(from, end batch.Offset, maxBytes int) (engine.Span, error)
	PaceUpload(ctx context.Context, n int) error
	Aborted(dst []engine.AbortedTxn, from, end batch.Offset) ([]engine.AbortedTxn, error)
	EpochEnd(batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool)
	OffsetForTime(ms int64) (engine.Timestamped, bool, error)
	MaxTimestamp() (engine.Timestamped, bool, error)
	Deleted() engine.Deleted
	TrimmedSince(ms int64) bool
	BytesFrom(batch.Offset) int64
	Cleaned() batch.Offset
	Expired(bytes int64, age time.Duration) batch.Offset
	SetUploaded(end batch.Offset)
	SetCompactAhead(on bool)
	Producers() []engine.ProducerState
	EndTxn(t format.OpenTxn, uploaded batch.Offset, now time.Time) error
	TxnsHeld() bool
	ResumeTxns(batch.Epoch)
	Trim(to batch.Offset) error
}

// uploader is what the leaders of a broker share.
type uploader struct {
	*Reader
	commit      func(context.Context, decisions.PointerCommit) error // returns when the local image has the result
	clock       clock.Clock
	puts        *semaphore
	congestion  *congestion // gives puts its limit
	throttle    *throttle
	objectBytes int64
}

// leader uploads one partition in one leader epoch. It runs one round at a time.
type leader struct {
	*uploader
	name   format.Partition
	epoch  batch.Epoch
	log    localLog
	stats  *counters
	logger *slog.Logger

	mu        sync.Mutex
	tier      topics.Tier
	diverged  bool            // the compacted log does not continue the bucket's history
	uploading bool            // a compacted log is being uploaded, so compaction must stay below the pointer's end
	rewriting bool            // as a whole, so compaction must wait
	suspects  map[string]bool // objects that may be missing or corrupt, so that the local records may be the only copy
	expiring  batch.Offset    // local retention is due below it
	checked   batch.Offset    // a round has confirmed the objects below it since they became due
	backlog   backlog         // of the records that await their upload
	inherited batch.Offset    // the records below it may have waited long at the previous leader
	drained   batch.Offset    // there is nothing to upload below it, even if the last batch ends earlier
	oldest    oldestObject
	orphans   bool // a failed round may have left objects, which only a later manifest makes collectable
	rewritten time.Time
}

func (u *uploader) newLeader(name format.Partition, epoch batch.Epoch, log localLog, tier topics.Tier) *leader {
	l := &leader{uploader: u, name: name, epoch: epoch, log: log, tier: tier, stats: u.countersOf(name.ID),
		logger: u.logger.With("topic", name.Topic, "partition", name.Index)}
	_, l.inherited = log.Ends()
	if names := u.known.get(l.key()).Suspects; len(names) > 0 {
		l.suspect(names...)
	}
	if at := l.pointer(); tier.Compact && at.End > log.Start() && at.LastEpoch != batch.NoEpoch {
		last, end, _ := log.EpochEnd(at.LastEpoch)
		l.diverged = last != at.LastEpoch || end < at.End
	}
	return l
}

func (l *leader) key() meta.TierKey { return meta.TierKey{Topic: l.name.ID, Partition: l.name.Index} }

// pointer returns the committed pointer or, if there is none, an empty one at the start of the local log.
func (l *leader) pointer() meta.Pointer {
	start := l.log.Start()
	at, ok := l.image().Tiers.Pointer(l.name.ID, l.name.Index)
	if !ok {
		return meta.Pointer{Manifest: at.Manifest, Start: start, End: start, LastEpoch: batch.NoEpoch}
	}
	return at
}

// observe brings the local log in line with the pointer (R1), and notes new records.
func (l *leader) observe(now time.Time, tier topics.Tier, settings config.Remote) {
	at, detached := l.pointer(), l.image().Tiers.Backup.Detached
	if high, _ := l.log.Ends(); at.Start > l.log.Start() && at.Start <= high {
		_ = l.log.Trim(at.Start) // the next call retries
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if detached || l.diverged { // no round will read the manifest
		l.log.ResumeTxns(l.epoch)
	}
	l.tier, l.expiring = tier, 0
	if end := min(l.log.Expired(tier.LocalBytes, tier.LocalTime), at.End); end > l.log.Start() {
		l.expiring = end
	}
	switch {
	case l.diverged || l.rewriting || len(l.suspects) > 0 || detached:
		l.checked = 0
		l.log.SetUploaded(0)
	case tier.Compact || l.outage.confirmed.Load(): // in an outage the confirmation at the upload must do (R10)
		l.log.SetUploaded(at.End)
	default:
		l.log.SetUploaded(min(l.checked, at.End))
	}
	l.log.SetCompactAhead(!l.uploading)
	uploaded := max(at.End, l.drained)
	if l.diverged {
		uploaded = l.log.Start()
	}
	l.backlog.update(now, uploaded, l.log.End(), settings.UploadInterval)
}

// plan is the work of one round.
type plan struct {
	op      decisions.PointerOp
	upload  bool // the records from the pointer's end
	all     bool // including a last object that is not full
	rewrite bool // the whole local log, in place of the manifest's objects
	tidy    bool // the manifest may have expired objects or missing markers, or must supersede orphans
	check   bool // objects are suspect, or local retention is about to rely on them
}

func (p plan) due() bool { return p.upload || p.rewrite || p.tidy || p.check }

// minRewriteBytes keeps tiny compacted logs from being uploaded again for no gain.
const minRewriteBytes = 64 << 10

// plan decides what a round would do now.
func (l *leader) plan(now time.Time, settings config.Remote) (p plan) {
	if l.image().Tiers.Backup.Detached {
		return p
	}
	at, start := l.pointer(), l.log.Start()
	_, stable := l.log.Ends()
	l.mu.Lock()
	defer l.mu.Unlock()
	p.op, p.tidy = decisions.Extend, l.orphans || l.oldestDue(at) || l.log.TxnsHeld()
	p.check = len(l.suspects) > 0 || l.expiring > l.checked
	switch {
	case l.diverged:
		return plan{op: decisions.Replace, rewrite: l.log.Settled() && !l.tier.CopyDisabled}
	case l.tier.CopyDisabled, l.tier.Compact && !l.log.Settled(): // its records may have yielded to ones above the high watermark
	case l.tier.Compact && start <= at.Start && stable >= at.End && now.Sub(l.rewritten) >= settings.UploadInterval &&
		(at.Bytes > max(2*l.log.BytesFrom(start), minRewriteBytes) || l.erasureDue(at)):
		p.rewrite = true
	case stable > max(at.End, l.drained):
		p.all = at.End < l.inherited || l.backlog.age(now) >= settings.UploadInterval || l.name.Topic == topics.SchemasTopic
		p.upload = p.all || l.log.BytesFrom(at.End)-l.log.BytesFrom(stable) >= l.objectBytes
	}
	return p
}

// erasureDue reports whether the bucket may have records that compaction has removed locally, in an object older than
// max.compaction.lag.ms. The first object is the oldest. The caller holds mu.
func (l *leader) erasureDue(at meta.Pointer) bool {
	o, lag := l.oldest, l.tier.MaxCompactionLag
	return lag > 0 && at.Bytes > 0 && o.of == at.Manifest && l.log.Cleaned() > o.cleaned &&
		l.clock.Stamp().Sub(time.UnixMilli(o.object.Uploaded)).Abs() >= lag // a clock that was ahead postpones nothing
}

// lag returns the size and the age of the records that are not uploaded, and what holds them back, if not the interval or the
// store.
func (l *leader) lag(now time.Time, interval time.Duration) (bytes int64, age time.Duration, hold status.Hold) {
	end := l.pointer().End
	high, stable := l.log.Ends()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.backlog) == 0 {
		return 0, 0, hold
	}
	if l.diverged {
		end = l.log.Start()
	}
	switch age = l.backlog.age(now); {
	case l.tier.CopyDisabled:
		hold.Setting = "remote.log.copy.disable=true"
	case age < interval || stable > max(end, l.drained):
	case stable < high:
		hold.Reason = fmt.Sprintf("an open transaction at offset %d of partition %d", stable, l.name.Index)
		for _, p := range l.log.Producers() {
			if p.TxnStart == stable {
				hold.Reason += fmt.Sprintf(", by producer %d", p.ID)
			}
		}
	default:
		hold.Reason = fmt.Sprintf("replication: the high watermark of partition %d stays at %d", l.name.Index, high)
	}
	return max(l.log.BytesFrom(end), 1), age, hold // the estimate omits the newest batches
}

// backlog samples when records arrived, oldest first. Record timestamps cannot tell, because
// producers choose them.
type backlog []sample

type sample struct {
	end batch.Offset
	at  time.Time
}

// update drops what is uploaded, and adds a sample unless the last is recent. Their spacing grows with the age, so an
// outage adds few.
func (b *backlog) update(now time.Time, uploaded, end batch.Offset, interval time.Duration) {
	*b = slices.DeleteFunc(*b, func(s sample) bool { return s.end <= uploaded })
	switch n := len(*b); {
	case end <= uploaded:
	case n == 0 || end > (*b)[n-1].end && now.Sub((*b)[n-1].at) >= max(interval, b.age(now))/16:
		*b = append(*b, sample{end, now})
	}
}

func (b backlog) age(now time.Time) time.Duration {
	if len(b) == 0 {
		return 0
	}
	return now.Sub(b[0].at)
}

// logRetention logs that retention has advanced the log start offset.
func (l *leader) logRetention(from, to batch.Offset, t topics.Tier) {
	var reasons []string
	if t.RetentionTime > 0 {
		reasons = append(reasons, fmt.Sprintf("they are older than the retention time of %v", t.RetentionTime))
	}
	if t.RetentionBytes > 0 {
		reasons = append(reasons, fmt.Sprintf("the log exceeds the retention size of %d bytes", t.RetentionBytes))
	}
	l.logger.Info("retention deleted records from both tiers", "first_offset", int64(from), "last_offset", int64(to-1),
		"reason", strings.Join(reasons, ", or "))
}

// Package replicalog is the broker's view of a log as a replica. It is apart from package enginectl, which the engine imports,
// because its methods use the engine's types. The comments refer to the names of package engine.
package replicalog

import (
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Of returns the view of a log. It does not allocate.
func Of(l *engine.Log) Log { return l.Control().Replica().(Log) }

// Log is the replication view of an engine.Log, for a leader or a follower. It may be used alongside that.
type Log interface {
	// Fence rejects all appends from leader epochs below epoch. That includes waiting appends that have no offset yet,
	// which return at once even if the disk hangs. A lower epoch than before has no effect.
	Fence(epoch batch.Epoch)

	// SetHighWatermark sets the high watermark, below which the log will never be truncated. Retention and compaction do
	// not touch records above it. It only stores a number, and is needed only with LogOptions.Replicated.
	SetHighWatermark(high batch.Offset)

	// SetLeader sets whether retention applies to this replica. A follower deletes only what its leader has deleted (Trim),
	// and nothing by its own clock. A log with LogOptions.Replicated starts as a follower.
	SetLeader(on bool)

	// SetCatchingUp sets whether this replica is outside the ISR, so that the batches that it receives may be old. If their
	// timestamps agree, their producers do not count as recent. It only stores a flag.
	SetCatchingUp(on bool)

	// Cleaned returns where the last compaction ended. Any record below it may have caused older ones to be removed.
	Cleaned() batch.Offset

	// Trim is like Log.Trim, but does not wait until the trim is durable.
	Trim(to batch.Offset) error

	// Receive appends a batch as it is in the leader's log. It keeps the offsets, epoch and timestamps, and does no
	// producer checks. Compaction on the leader may have left an offset gap before the batch; the first gap waits for a
	// checkpoint. The caller must have checked the CRC. Ownership and durability are as for Append. Errors:
	// ErrOffsetOutOfRange if the batch starts below the log's end, ErrTooLarge, ErrFull, ErrResourceExhausted, ErrFailed,
	// ErrClosed.
	Receive(b batch.Batch, own engine.Owner) error

	// Restart durably empties the log and starts it at an offset. A replica needs this to start in the middle of a log, or
	// when its leader's start is above its end. Like Truncate, it waits for appends in progress and for a checkpoint, and
	// keeps a copy of unconfirmed records from that offset on. After an error the log is either unchanged or empty. Errors:
	// ErrOffsetOutOfRange below 0, ErrFull, ErrResourceExhausted, ErrCorrupt, ErrFailed, ErrClosed.
	Restart(at batch.Offset) error

	// RestartWith is Restart for a log that takes over its leader's producer state: a ProducerSnapshot, or nil if there is
	// none. The state is durable together with the restart. A log that is empty at that offset already stays as it is.
	// Errors: those of Restart, and ErrCorrupt for a malformed snapshot.
	RestartWith(at batch.Offset, snapshot []byte) error

	// ReceiveAsLeader and RestartAsLeader are for the leader of an epoch that copies batches unchanged from another log. They
	// return ErrFencedLeader once that leader is replaced, and the restart returns ErrOffsetOutOfRange unless the log is empty.
	ReceiveAsLeader(epoch batch.Epoch, b batch.Batch, own engine.Owner) error
	RestartAsLeader(epoch batch.Epoch, at batch.Offset) error

	// HighWatermark is the last value given to SetHighWatermark. Before the first call it is the lower bound that was
	// checkpointed.
	HighWatermark() batch.Offset

	// SendableEnd is the offset after the last record that Read returns. It is at least FlushedEnd, and falls back to it if
	// the disk fails.
	SendableEnd() batch.Offset

	// Read is Log.Read up to SendableEnd, for followers only. A Span holds either flushed batches or unflushed ones, so it
	// may end at FlushedEnd although more is sendable.
	Read(from batch.Offset, maxBytes int) (engine.Span, error)

	// EpochEnd is Log.EpochEnd of the log up to SendableEnd.
	EpochEnd(e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool)

	// AppendInSequence is Log.Append, but a producer whose next sequence the log does not know must begin with 0. Errors: those
	// of Append, and enginectl.ErrUnknownSequence.
	AppendInSequence(b batch.Batch, epoch batch.Epoch, own engine.Owner) (engine.Appended, error)

	// HasSequence reports whether the log knows a producer's next sequence number, and so rejects any other. It does no I/O.
	HasSequence(id batch.ProducerID) bool

	// ProducerSnapshot encodes the producer state of the batches below an offset, for a replica that starts there
	// (RestartWith). It returns nil if there is none. It does no I/O.
	ProducerSnapshot(below batch.Offset) []byte

	// NeedsInitialSync reports whether BeginInitialSync must be called before the log receives anything from the leader of
	// an epoch. Only an empty compacted log needs that.
	NeedsInitialSync(epoch batch.Epoch) bool

	// BeginInitialSync checkpoints that an empty log starts its initial sync under the leader of an epoch. The same
	// checkpoint allows offset gaps, which saves Receive from waiting for another. Errors: ErrFull, ErrResourceExhausted,
	// ErrFailed, ErrClosed.
	BeginInitialSync(epoch batch.Epoch) error

	// InitialSync reports whether the log is in initial sync, and whether that began in this epoch.
	InitialSync(epoch batch.Epoch) (syncing, sameEpoch bool)

	// CompleteInitialSync ends the initial sync. It does not wait for the checkpoint that records this, so after a crash
	// the replica may repeat the sync needlessly.
	CompleteInitialSync()

	// Erased returns the log's record. ok is false for a log without one, which has never had an offset gap or been
	// compacted. It takes no lock.
	Erased() (record engine.Erased, ok bool)

	// Inherit durably records what compaction has removed from the log that this one is copied from. Call it before Receive.
	// Errors: ErrFull, ErrResourceExhausted, ErrFailed, ErrClosed.
	Inherit(o engine.ErasedOffsets, from engine.ErasedSource) error

	// MarkStale durably records that the log must be replaced by a copy that reaches the offset required (enginectl.Engine.RemoveLog).
	// Errors: those of Inherit.
	MarkStale(required batch.Offset) error

	// ConfirmComplete records that the log has all committed records, as a member of the ISR does. It is then no longer suspect,
	// diverged, in its initial sync or Erased.Short. If it was short, each PendingCopy that it replaces becomes a KeptCopy. It does
	// I/O only in the first call after a replacement, Engine.MarkDiverged or an unclean election.
	ConfirmComplete()

	// Diverged reports whether the log has the mark of Engine.MarkDiverged. It takes no lock.
	Diverged() bool

	// Suspect reports whether the log may have lost acknowledged records at its end, which only another replica can tell.
	// After a power cut, recovery cannot distinguish a torn last frame from an acknowledged one that was corrupted, and a log
	// that bypasses the commit log may have lost its newest records. A killed process causes neither doubt. A log is also
	// suspect if it ends below its checkpointed high watermark, or if frames of the commit log were lost. It stays so across
	// restarts, until ClearSuspect.
	Suspect() bool

	// ClearSuspect records that the log has all committed records, as a member of the ISR does.
	ClearSuspect()

	// Repair restores the log's corrupt ranges from the sources, and serves each again once it verifies. A range that was
	// unreadable only for a while needs no source. Repair blocks appends while it writes, but not while it asks a source.
	// It returns the number of bytes that it rewrote. Errors: ErrNoIntactCopy, ErrCorrupt, ErrFull, ErrFailed, ErrClosed,
	// I/O errors.
	Repair(sources ...engine.Source) (written int64, err error)

	// Salvage is this log as a Source for another copy's Repair: it returns about maxBytes of batches. In a quarantined
	// range it returns those that match their own CRC, which is not enough to serve them to anyone else.
	Salvage(from, end batch.Offset, maxBytes int) []byte

	// View returns a View, which the caller must release. high is a high watermark that this replica has reached. The range
	// must end at or below the leader's last stable offset for it, or at or below high if it is Unstable. Errors:
	// ErrOffsetOutOfRange, ErrCompactedBeyond, ErrCorrupt if any range of the log is quarantined, ErrClosed, ErrFailed.
	View(of engine.DigestRange, high batch.Offset) (*engine.View, error)

	// SetUploaded tells a log with LogOptions.Tiered that the records below end have a copy elsewhere. Retention and
	// compaction touch no record above it (but see SetCompactAhead); Trim is not restricted. It is 0 after OpenLog, and may decrease, which does not
	// interrupt a compaction in progress. It only stores a number.
	SetUploaded(end batch.Offset)

	// SetCompactAhead lets compaction of a log with LogOptions.Tiered continue above the uploaded offset, where it then keeps all
	// tombstones and transaction markers. It is off after OpenLog. Turning it off does not interrupt a compaction in progress.
	SetCompactAhead(on bool)

	// Expired returns the log start offset that retention would choose with these limits, whatever is uploaded. The limits
	// are as in LogOptions. It deletes nothing, and does no I/O.
	Expired(bytes int64, age time.Duration) batch.Offset

	// BytesFrom estimates the size of the batches from an offset on. It may include an index interval before them, and
	// omits those that are not in their segment yet. It does no I/O.
	BytesFrom(from batch.Offset) (n int64)

	// Oversized returns the size of the first batch that Log.Read would return, if that exceeds maxBytes, and otherwise 0. It
	// reads at most batch headers, and does not verify them, so the result is a hint.
	Oversized(from, end batch.Offset, maxBytes int) (size int)

	// Deleted does no I/O.
	Deleted() engine.Deleted

	// TrimmedSince reports whether a record that is trimmed, but still in a segment, may have a timestamp of at least ms.
	TrimmedSince(ms int64) bool
}

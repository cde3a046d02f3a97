package engine

import (
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/volume"
)

// spaceUse returns how far into the reserve the log's records may go.
func (o *LogOptions) spaceUse() volume.Use {
	switch {
	case o.Metadata:
		return volume.Metadata
	case o.Reserve:
		return volume.Internal
	}
	return volume.Records
}

// reclaimUse is spaceUse for the work that lets the log shrink.
func (o *LogOptions) reclaimUse() volume.Use { return max(o.spaceUse(), volume.Reclaim) }

// checkSealSpace fails if the disk may lack the space for a segment's indexes and checksums. The segment then stays
// unsealed, and the next retention check tries again.
func (l *Log) checkSealSpace(p *logSegment) error {
	const indexEntries, bytesPerChecksumByte, files = 8 + 12, 1024, 4
	l.mu.Lock()
	size, o := p.seg.Size(), l.opts()
	l.mu.Unlock()
	return l.e.vol.CheckSpace(size/int64(o.IndexIntervalBytes)*indexEntries+size/bytesPerChecksumByte+files*disk.PageSize, o.reclaimUse())
}

// CheckSettingsSpace fails if n more bytes in a log with LogOptions.Metadata would take the part of the reserve that is
// kept for recording deletions. Errors: ErrFull, ErrFailed.
func (e *Engine) CheckSettingsSpace(n int64) error { return e.vol.CheckSpace(n, volume.Settings) }

// claimCommitFile claims the space of a commit-log file that the log can do without.
func (e *Engine) claimCommitFile(size int64) (release func(), ok bool) {
	return e.vol.TryClaim(size, volume.Records)
}

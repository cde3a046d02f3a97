package batch

import "encoding/binary"

// LogAppendTime reports whether the broker has stamped the batch, so that all records have its max timestamp.
func (b Batch) LogAppendTime() bool { return b.Attributes()&logAppendTimeBit != 0 }

// StampTime sets the batch to LogAppendTime with the given time in ms, in place. It recomputes the CRC, so verify that
// first.
func (b Batch) StampTime(ms int64) {
	binary.BigEndian.PutUint16(b[atAttributes:], uint16(b.Attributes()|logAppendTimeBit))
	binary.BigEndian.PutUint64(b[atMaxTimestamp:], uint64(ms))
	binary.BigEndian.PutUint32(b[atCRC:], b.ComputeCRC())
}

// SetMaxTimestamp sets the largest record timestamp in ms and clears LogAppendTime, in place. If anything changes it
// recomputes the CRC, so verify that first.
func (b Batch) SetMaxTimestamp(ms int64) {
	if b.MaxTimestamp() == ms && !b.LogAppendTime() {
		return
	}
	binary.BigEndian.PutUint16(b[atAttributes:], uint16(b.Attributes()&^logAppendTimeBit))
	binary.BigEndian.PutUint64(b[atMaxTimestamp:], uint64(ms))
	binary.BigEndian.PutUint32(b[atCRC:], b.ComputeCRC())
}

// Recoded completes a recompressed batch. out holds HeaderSize spare bytes and then the records, compressed with c. The
// header is copied from b with a new codec, length and CRC. The result aliases out.
func (b Batch) Recoded(out []byte, c Codec) Batch {
	copy(out, b[:HeaderSize])
	n := Batch(out)
	binary.BigEndian.PutUint32(n[atLength:], uint32(len(out)-Overhead))
	binary.BigEndian.PutUint16(n[atAttributes:], uint16(b.Attributes()&^codecMask|int16(c)))
	binary.BigEndian.PutUint32(n[atCRC:], n.ComputeCRC())
	return n
}

// CheckRecords validates the records of an uncompressed batch as Check does, but not the CRC, for the result of Plain.
// Error: ErrCorrupt.
func (b Batch) CheckRecords() error { return b.checkRecords() }

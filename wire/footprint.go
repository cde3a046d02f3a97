package wire

// Footprint is the size of a message in bytes.
type Footprint struct {
	Encoded int // as encoded by Append
	Arrays  int // array elements in memory, excluding the strings and bytes that they point to
}

// measureChunk is how many encoded bytes Measure collects before it counts and discards them.
const measureChunk = 4 << 10

// Measure returns the footprint of m without keeping its encoding, so that a caller can reserve memory first. The
// hand-written Produce and Fetch codecs encode the whole message and do not count arrays. Measure panics like Append.
func Measure(m Message, version int16) Footprint {
	mustSupport(m.Key(), version)
	v := visitors.Get().(*visitor)
	v.version, v.flexible = version, m.Key().flexible(version)
	v.measuring, v.dst = true, v.scratch
	m.visit(v)
	f := v.measured
	f.Encoded += len(v.dst)
	if cap(v.dst) <= 4*measureChunk {
		v.scratch = v.dst[:0]
	}
	v.recycle()
	return f
}

// discard counts and drops the bytes encoded so far, once they fill a chunk.
func (v *visitor) discard() {
	if len(v.dst) >= measureChunk {
		v.measured.Encoded += len(v.dst)
		v.dst = v.dst[:0]
	}
}

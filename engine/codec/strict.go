package codec

import "github.com/streambus/streambus/engine/batch"

// mode says how one input is decoded, and collects what the decoder has noticed.
type mode struct {
	strict    bool // read as Kafka's broker does
	irregular bool // strict decoding has ignored a defect
}

// tolerate reports whether decoding goes on after a defect that Kafka's broker ignores.
func (m *mode) tolerate() bool {
	m.irregular = m.strict
	return m.strict
}

// DecodeStrict is Decode for records that a producer has just sent. It reads them as Kafka's broker does; the package
// comment lists the differences. If irregular is set, src has a defect that Kafka ignores but other decoders, including
// Decode, may refuse. The caller should then store the records compressed anew.
func DecodeStrict(dst []byte, c batch.Codec, src []byte, limit int) (out []byte, irregular bool, err error) {
	m := mode{strict: true}
	out, err = decode(dst, c, src, limit, &m)
	return out, m.irregular, err
}

// ResetStrict is Reset for a Reader that decodes like DecodeStrict.
func (r *Reader) ResetStrict(c batch.Codec, src []byte, limit int) error {
	return r.reset(c, src, limit, mode{strict: true})
}

// Irregular is the result of DecodeStrict with that name. It is valid once Next has returned io.EOF.
func (r *Reader) Irregular() bool { return r.mode.irregular }

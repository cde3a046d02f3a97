package wire

import (
	"math"
	"unsafe" // Sizeof only

	"github.com/streambus/streambus/wire/prim"
)

// visitor encodes or decodes one message. The message's visit method passes it pointers to the fields in wire order,
// and the visitor either fills them from r or appends them to dst. The two directions therefore cannot disagree.
//
//	func (r *HeartbeatRequest) visit(v *visitor) {
//		v.str(&r.GroupID)
//		v.int32(&r.GenerationID)
//		v.str(&r.MemberID)
//		if v.version >= 3 {
//			v.nullStr(&r.GroupInstanceID)
//		}
//		v.tags()
//	}
//
// Decode calls Default on the message, but array elements start as zero values. An element type with non-zero defaults
// must call its own Default first when decoding.
type visitor struct {
	version  int16
	flexible bool
	decoding bool
	r        prim.Reader // when decoding
	longest  int         // length of the longest decoded string
	dst      []byte      // when encoding

	splicing bool  // encoding for AppendShareFetchFrame
	cuts     []Cut // where it left out records

	generated *Generated // until its array is reached

	measuring bool // encoding only to count the bytes (Measure)
	measured  Footprint
	scratch   []byte // reusable dst for Measure

	// audit is a test hook, called for each encoded array with the declared minimum element size, the number of
	// elements and their encoded size.
	audit func(minSize, n, size int)
}

// recycle returns v to the pool.
func (v *visitor) recycle() {
	*v = visitor{scratch: v.scratch}
	visitors.Put(v)
}

func (v *visitor) boolean(p *bool) {
	if v.decoding {
		*p = v.r.Bool()
		return
	}
	v.dst = prim.AppendBool(v.dst, *p)
}

func (v *visitor) int8(p *int8) {
	if v.decoding {
		*p = v.r.Int8()
		return
	}
	v.dst = append(v.dst, byte(*p))
}

func (v *visitor) int16(p *int16) {
	if v.decoding {
		*p = v.r.Int16()
		return
	}
	v.dst = prim.AppendInt16(v.dst, *p)
}

func (v *visitor) int32(p *int32) {
	if v.decoding {
		*p = v.r.Int32()
		return
	}
	v.dst = prim.AppendInt32(v.dst, *p)
}

func (v *visitor) int64(p *int64) {
	if v.decoding {
		*p = v.r.Int64()
		return
	}
	v.dst = prim.AppendInt64(v.dst, *p)
}

func (v *visitor) uint16(p *uint16) {
	if v.decoding {
		*p = uint16(v.r.Int16())
		return
	}
	v.dst = prim.AppendInt16(v.dst, int16(*p))
}

// float64 is IEEE 754, big endian.
func (v *visitor) float64(p *float64) {
	if v.decoding {
		*p = math.Float64frombits(uint64(v.r.Int64()))
		return
	}
	v.dst = prim.AppendInt64(v.dst, int64(math.Float64bits(*p)))
}

func (v *visitor) uuid(p *UUID) {
	if v.decoding {
		*p = v.r.UUID()
		return
	}
	v.dst = append(v.dst, p[:]...)
}

func (v *visitor) key(p *Key) { v.int16((*int16)(p)) }

func (v *visitor) code(p *ErrorCode) { v.int16((*int16)(p)) }

// str visits a non-nullable string.
func (v *visitor) str(p *string) {
	if v.decoding {
		*p = v.r.String(v.flexible)
		v.longest = max(v.longest, len(*p))
		return
	}
	v.dst = prim.AppendString(v.dst, *p, v.flexible)
}

// strView visits a non-nullable string and decodes it as a view. It is for messages that precede authentication and
// must not allocate.
func (v *visitor) strView(p *[]byte) {
	if v.decoding {
		*p = v.r.StringView(v.flexible, false)
		return
	}
	v.dst = prim.AppendString(v.dst, *p, v.flexible)
}

// nullStr visits a nullable string.
func (v *visitor) nullStr(p **string) {
	if v.decoding {
		*p = v.r.NullableString(v.flexible)
		return
	}
	v.dst = prim.AppendNullableString(v.dst, *p, v.flexible)
}

// nullStrSince visits a string that is nullable from the given version on. Earlier versions encode nil as "" and never
// decode to nil.
func (v *visitor) nullStrSince(version int16, p **string) {
	if v.version >= version {
		v.nullStr(p)
		return
	}
	if v.decoding {
		if v.r.Charge(int(unsafe.Sizeof(""))) {
			s := v.r.String(v.flexible)
			*p = &s
		}
		return
	}
	s := ""
	if *p != nil {
		s = **p
	}
	v.dst = prim.AppendString(v.dst, s, v.flexible)
}

// topic visits a topic's name, or its ID from version byID on.
func (v *visitor) topic(name *string, id *UUID, byID int16) {
	if v.version >= byID {
		v.uuid(id)
		return
	}
	v.str(name)
}

// bytes visits a non-nullable byte string and decodes it as a view.
func (v *visitor) bytes(p *[]byte) {
	if v.decoding {
		*p = v.r.BytesView(v.flexible, false)
		return
	}
	if v.measuring {
		v.dst = prim.AppendLen(v.dst, len(*p), v.flexible)
		v.measured.Encoded += len(*p)
		return
	}
	v.dst = prim.AppendBytes(v.dst, *p, v.flexible)
}

// tags visits a tag section without known fields: it encodes an empty one and skips any when decoding. It does nothing
// in non-flexible versions.
func (v *visitor) tags() {
	switch {
	case !v.flexible:
	case v.decoding:
		v.r.SkipTags()
	default:
		v.dst = append(v.dst, 0)
	}
}

// rawTag visits a tag section with one known field, whose content is opaque and nil if it is absent. A decoded one points
// into the input.
func (v *visitor) rawTag(tag uint32, field *[]byte) {
	switch {
	case !v.flexible:
	case v.decoding:
		*field = nil
		for n := v.r.TagCount(); n > 0; n-- {
			found, size := v.r.Tag()
			if content := v.r.Span(size); found == tag {
				*field = content
			}
		}
	case *field == nil:
		v.dst = append(v.dst, 0)
	default:
		v.dst = append(prim.AppendUvarint(prim.AppendUvarint(append(v.dst, 1), tag), uint32(len(*field))), *field...)
	}
}

// flagTag is rawTag for an empty field, which is present or absent.
func (v *visitor) flagTag(tag uint32, present *bool) {
	var field []byte
	if *present {
		field = []byte{}
	}
	v.rawTag(tag, &field)
	if v.decoding {
		*present = field != nil
	}
}

// tagger is a struct with known tagged fields, all in [0, tagEnd). It is an interface because closures would allocate
// once per element, outside the budget.
type tagger interface {
	// sends reports whether the field differs from its default and must be sent.
	sends(tag uint32) bool

	// visitTag visits the field. For an unknown tag it does nothing and returns false.
	visitTag(tag uint32, v *visitor) bool

	tagEnd() uint32
}

// tagsOf visits a tag section with known fields, and skips unknown ones.
func (v *visitor) tagsOf(t tagger) {
	switch {
	case !v.flexible:
	case v.decoding:
		for n := v.r.TagCount(); n > 0; n-- {
			v.readTag(t)
		}
	default:
		v.appendTags(t)
	}
}

func (v *visitor) readTag(t tagger) {
	tag, size := v.r.Tag()
	outer := v.r.Enter(size)
	if !t.visitTag(tag, v) {
		v.r.Span(size)
	}
	v.r.Leave(outer)
}

func (v *visitor) appendTags(t tagger) {
	n := uint32(0)
	for tag := range t.tagEnd() {
		if t.sends(tag) {
			n++
		}
	}
	v.dst = prim.AppendUvarint(v.dst, n)
	measuring := v.measuring
	v.measuring = false // insertSize needs the whole field
	for tag := range t.tagEnd() {
		if !t.sends(tag) {
			continue
		}
		v.dst = prim.AppendUvarint(v.dst, tag)
		start := len(v.dst)
		t.visitTag(tag, v)
		v.dst = insertSize(v.dst, start)
	}
	v.measuring = measuring
}

// insertSize inserts the size of dst[start:] before it, as a uvarint. The size's width is unknown until the field is
// encoded, and tagged fields are rare and small, so it moves the field.
func insertSize(dst []byte, start int) []byte {
	size := len(dst) - start
	width := prim.UvarintSize(uint32(size))
	dst = append(dst, "\x00\x00\x00\x00\x00"[:width]...)
	copy(dst[start+width:], dst[start:start+size])
	prim.AppendUvarint(dst[:start], uint32(size))
	return dst
}

// array visits a non-nullable array, calling each for every element. minSize is an element's smallest encoding in any
// version, which TestMinSizes checks.
func array[T any](v *visitor, p *[]T, minSize int, each func(*T, *visitor)) {
	arrayOf(v, p, minSize, false, each)
}

// nullArray visits a nullable array.
func nullArray[T any](v *visitor, p *[]T, minSize int, each func(*T, *visitor)) {
	arrayOf(v, p, minSize, true, each)
}

func arrayOf[T any](v *visitor, p *[]T, minSize int, nullable bool, each func(*T, *visitor)) {
	if v.decoding {
		*p = readArray(v, minSize, nullable, each)
		return
	}
	s := *p
	if v.generated != nil {
		generateArray(v, &s[0], each)
		return
	}
	if s == nil && nullable {
		v.dst = prim.AppendLen(v.dst, -1, v.flexible)
		return
	}
	v.dst = prim.AppendLen(v.dst, len(s), v.flexible)
	if v.measuring {
		for i := range s {
			v.measured.Arrays += int(unsafe.Sizeof(s[i]))
			each(&s[i], v)
			v.discard()
		}
		return
	}
	start := len(v.dst)
	for i := range s {
		each(&s[i], v)
	}
	if v.audit != nil {
		v.audit(minSize, len(s), len(v.dst)-start)
	}
}

// readArray allocates the whole array at once, after checking its count against the remaining bytes and charging the
// budget.
func readArray[T any](v *visitor, minSize int, nullable bool, each func(*T, *visitor)) []T {
	n := v.r.ArrayLen(v.flexible, nullable, minSize)
	var zero T
	if n < 0 || !v.r.Charge(n*int(unsafe.Sizeof(zero))) {
		return nil
	}
	s := make([]T, n)
	for i := range s {
		each(&s[i], v)
		if v.r.Failed() {
			return nil
		}
	}
	return s
}

// nullStruct visits a nullable struct, which has a marker byte: -1 for null and 1 for present. Like Kafka, it reads any
// negative marker as null.
func nullStruct[T any](v *visitor, p **T, visit func(*T, *visitor)) {
	switch {
	case !v.decoding && *p == nil:
		v.dst = append(v.dst, 0xff)
	case !v.decoding:
		v.dst = append(v.dst, 1)
		visit(*p, v)
	case v.r.Int8() >= 0 && !v.r.Failed() && v.r.Charge(int(unsafe.Sizeof(**p))):
		*p = new(T)
		visit(*p, v)
	}
}

// int32s visits a non-nullable array of int32.
func (v *visitor) int32s(p *[]int32) {
	array(v, p, 4, func(x *int32, v *visitor) { v.int32(x) })
}

// int64s visits a non-nullable array of int64.
func (v *visitor) int64s(p *[]int64) {
	array(v, p, 8, func(x *int64, v *visitor) { v.int64(x) })
}

// nullInt32s visits a nullable array of int32.
func (v *visitor) nullInt32s(p *[]int32) {
	nullArray(v, p, 4, func(x *int32, v *visitor) { v.int32(x) })
}

// int8s visits a non-nullable array of int8.
func (v *visitor) int8s(p *[]int8) {
	array(v, p, 1, func(x *int8, v *visitor) { v.int8(x) })
}

// nullStrs visits a nullable array of non-nullable strings.
func (v *visitor) nullStrs(p *[]string) {
	nullArray(v, p, 1, func(s *string, v *visitor) { v.str(s) })
}

// strs visits a non-nullable array of non-nullable strings.
func (v *visitor) strs(p *[]string) {
	array(v, p, 1, func(s *string, v *visitor) { v.str(s) })
}

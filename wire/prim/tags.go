package prim

// MaxTags is the maximum number of tagged fields in one section. Kafka's messages define at most four; the rest allows
// for future versions. Skipping costs no memory, so the limit only bounds the work for a hostile section (compare
// CVE-2026-111115, which exploits this before authentication).
const MaxTags = 64

// tagMinSize is the smallest tagged field: a one-byte tag and a one-byte size.
const tagMinSize = 2

// TagCount reads the number of fields in a tag section.
func (r *Reader) TagCount() int {
	n := r.Uvarint()
	if n > MaxTags {
		r.malformed("%d tagged fields, at most %d are allowed", n, MaxTags)
		return 0
	}
	if int(n) > r.Len()/tagMinSize {
		r.malformed("%d tagged fields in %d bytes", n, r.Len())
		return 0
	}
	r.steps += int(n)
	return int(n)
}

// Tag reads the header of one tagged field. size never exceeds the remaining input.
func (r *Reader) Tag() (tag uint32, size int) {
	tag = r.Uvarint()
	n := r.Uvarint()
	if int64(n) > int64(r.Len()) {
		r.malformed("tagged field %d of %d bytes, have %d", tag, n, r.Len())
		return 0, 0
	}
	return tag, int(n)
}

// SkipTags skips a whole tag section.
func (r *Reader) SkipTags() {
	if r.off < len(r.buf) && r.buf[r.off] == 0 { // nearly every section is empty
		r.off++
		return
	}
	r.skipTags()
}

func (r *Reader) skipTags() {
	for n := r.TagCount(); n > 0; n-- {
		_, size := r.Tag()
		r.off += size
	}
}

// Enter limits the Reader to a tagged field, given the size that Tag returned. Pass the result to Leave. Nesting is
// bounded by the message schemas.
func (r *Reader) Enter(size int) (outer int) {
	outer = len(r.buf)
	if !r.Failed() {
		r.buf = r.buf[:r.off+size]
	}
	return outer
}

// Leave undoes Enter. A field with unread bytes is malformed.
func (r *Reader) Leave(outer int) {
	if r.End() == nil {
		r.buf = r.buf[:outer]
	}
}

package codec

// Room is the former name of BufferSize.
//
// Deprecated: use BufferSize.
func (r *Reader) Room() int { return r.BufferSize() }

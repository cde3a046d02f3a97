package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/streambus/streambus/wire/prim"
)

// RequestHeader precedes every request body:
//
//	     2        2           4              2 + n          1 ...
//	+--------+---------+---------------+----------------+--------+
//	|  key   | version | correlationID |    clientID    |  tags  |
//	+--------+---------+---------------+----------------+--------+
//	                                    header v1, v2    header v2
//
// Flexible versions use header v2. Its client ID keeps the classic int16 length, so that a broker can read it without
// knowing the version. Header v0, without a client ID, was used only by ControlledShutdown v0 and is not supported.
type RequestHeader struct {
	Key           Key
	Version       int16
	CorrelationID int32
	ClientID      string
	HasClientID   bool // false if the client ID is null
}

// fixedHeaderSize is the size of the fields common to all header versions.
const fixedHeaderSize = 2 + 2 + 4

// DecodeRequestHeader decodes the header of a frame without its size prefix, and returns the body as a view.
//
// For an unsupported key or version, the error wraps ErrUnknownKey or ErrUnsupportedVersion and there is no body. The
// header then still holds Key, Version, CorrelationID and, if readable, ClientID, which is enough to respond or to log
// the client. Other errors wrap ErrMalformed.
func DecodeRequestHeader(frame []byte) (RequestHeader, []byte, error) {
	var h RequestHeader
	body, err := h.Decode(frame)
	return h, body, err
}

// Decode is like DecodeRequestHeader but decodes into h. It keeps h.ClientID if that is unchanged, so a connection that
// reuses one header allocates only for its first request.
func (h *RequestHeader) Decode(frame []byte) (body []byte, err error) {
	if len(frame) < fixedHeaderSize {
		*h = RequestHeader{}
		return nil, fmt.Errorf("wire: request header: %w: %d bytes", ErrMalformed, len(frame))
	}
	h.Key = Key(binary.BigEndian.Uint16(frame))
	h.Version = int16(binary.BigEndian.Uint16(frame[2:]))
	h.CorrelationID = int32(binary.BigEndian.Uint32(frame[4:]))
	h.HasClientID = false
	if err := Supported(h.Key, h.Version); err != nil {
		r := prim.NewReader(frame[fixedHeaderSize:])
		clientID := r.StringView(false, true) // nil on failure
		h.ClientID, h.HasClientID = string(clientID), clientID != nil
		return nil, err
	}
	return h.decodeTail(frame[fixedHeaderSize:])
}

// decodeTail reads the client ID and the tags.
func (h *RequestHeader) decodeTail(tail []byte) (body []byte, err error) {
	r := prim.NewReader(tail)
	clientID := r.StringView(false, true)
	h.HasClientID = clientID != nil
	if string(clientID) != h.ClientID {
		h.ClientID = string(clientID)
	}
	if h.Key.flexible(h.Version) {
		r.SkipTags()
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("wire: header of %s %d: %w", h.Key, h.Version, r.Err())
	}
	return r.Span(r.Len()), nil
}

// AppendRequestHeader appends a request header. It panics if the version is unsupported.
func AppendRequestHeader(dst []byte, h RequestHeader) []byte {
	mustSupport(h.Key, h.Version)
	dst = prim.AppendInt16(dst, int16(h.Key))
	dst = prim.AppendInt16(dst, h.Version)
	dst = prim.AppendInt32(dst, h.CorrelationID)
	if h.HasClientID {
		dst = prim.AppendString(dst, h.ClientID, false)
	} else {
		dst = prim.AppendStringLen(dst, -1, false)
	}
	if h.Key.flexible(h.Version) {
		dst = append(dst, 0)
	}
	return dst
}

// taggedResponseHeader reports whether the response uses header v1, which has a tag section. ApiVersions always uses
// v0, because the client reads it before it knows the broker's versions (KIP-511).
func taggedResponseHeader(k Key, version int16) bool {
	return k != KeyAPIVersions && k.flexible(version)
}

// AppendResponseHeader appends the correlation ID and, for header v1, an empty tag section. It panics if the version is
// unsupported, except for ApiVersions.
func AppendResponseHeader(dst []byte, k Key, version int16, correlationID int32) []byte {
	if k != KeyAPIVersions {
		mustSupport(k, version)
	}
	dst = prim.AppendInt32(dst, correlationID)
	if taggedResponseHeader(k, version) {
		dst = append(dst, 0)
	}
	return dst
}

// DecodeResponseHeader decodes the header of a response frame without its size prefix, given the request's key and
// version, and returns the body as a view. Errors wrap ErrUnknownKey, ErrUnsupportedVersion or ErrMalformed.
func DecodeResponseHeader(frame []byte, k Key, version int16) (correlationID int32, body []byte, err error) {
	if err := Supported(k, version); err != nil {
		return 0, nil, err
	}
	r := prim.NewReader(frame)
	correlationID = r.Int32()
	if taggedResponseHeader(k, version) {
		r.SkipTags()
	}
	if r.Err() != nil {
		return 0, nil, fmt.Errorf("wire: response header of %s %d: %w", k, version, r.Err())
	}
	return correlationID, r.Span(r.Len()), nil
}

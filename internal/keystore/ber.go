package keystore

import (
	"bytes"
	"encoding/asn1"
	"encoding/binary"
	"errors"
)

const (
	constructed      = 0x20 // the bit of an identifier whose value consists of other values
	indefiniteLength = 0x80

	// maxBERDepth bounds the recursion, and how often a byte is copied. Key stores nest about ten levels deep.
	maxBERDepth = 24
)

var errBER = errors.New("its ASN.1 encoding is truncated or malformed")

// unmarshalBER is asn1.Unmarshal for BER, in which Bouncy Castle and NSS write key stores. The contents of octet strings
// stay as they are, so a MAC over them still matches.
func unmarshalBER(ber []byte, value any) (rest []byte, err error) {
	id, content, rest, err := readBER(ber, 0)
	if err != nil {
		return nil, err
	}
	_, err = asn1.Unmarshal(appendDER(nil, id, content), value)
	return rest, err
}

// readBER reads one value. In its content, all lengths are definite and minimal, and octet strings are in one piece.
func readBER(b []byte, depth int) (id, content, rest []byte, err error) {
	id, length, body, ok := readHeader(b)
	if !ok || depth > maxBERDepth {
		return nil, nil, nil, errBER
	}
	if length >= 0 {
		body, rest = body[:length], body[length:]
	}
	if id[0]&constructed == 0 {
		return id, body, rest, nil
	}
	segmented := id[0] == constructed|asn1.TagOctetString
	if segmented {
		id = []byte{asn1.TagOctetString}
	}
	for length < 0 || len(body) > 0 {
		if length < 0 && bytes.HasPrefix(body, []byte{0, 0}) {
			return id, content, body[2:], nil
		}
		childID, child, after, err := readBER(body, depth+1)
		switch {
		case err != nil:
			return nil, nil, nil, err
		case !segmented:
			content = appendDER(content, childID, child)
		case childID[0] == asn1.TagOctetString:
			content = append(content, child...)
		default:
			return nil, nil, nil, errBER
		}
		body = after
	}
	return id, content, rest, nil
}

// readHeader reads a value's identifier and its length, which is -1 if indefinite, and otherwise within rest.
func readHeader(b []byte) (id []byte, length int64, rest []byte, ok bool) {
	n := 1
	if len(b) > 0 && b[0]&0x1f == 0x1f { // The tag number follows in base 128.
		for n < len(b) && b[n] >= 0x80 {
			n++
		}
		n++
	}
	if n >= len(b) {
		return nil, 0, nil, false
	}
	id, length, rest = b[:n], int64(b[n]), b[n+1:]
	if length == indefiniteLength {
		return id, -1, rest, id[0]&constructed != 0
	}
	if digits := length - 0x80; digits > 0 {
		length = 0
		for range digits {
			if length >= int64(len(rest)) {
				return nil, 0, nil, false
			}
			length, rest = length<<8|int64(rest[0]), rest[1:]
		}
	}
	return id, length, rest, length <= int64(len(rest))
}

func appendDER(der, id, content []byte) []byte {
	der = append(der, id...)
	if len(content) < 0x80 {
		der = append(der, byte(len(content)))
	} else {
		digits := bytes.TrimLeft(binary.BigEndian.AppendUint64(nil, uint64(len(content))), "\x00")
		der = append(append(der, 0x80|byte(len(digits))), digits...)
	}
	return append(der, content...)
}

// implicitOctets returns an octet string with an implicit tag, which readBER cannot recognize and so leaves in segments.
func implicitOctets(v asn1.RawValue) (octets []byte, err error) {
	if !v.IsCompound {
		return v.Bytes, nil
	}
	_, err = unmarshalBER(appendDER(nil, []byte{constructed | asn1.TagOctetString}, v.Bytes), &octets)
	return octets, err
}

package keystore

import "encoding/asn1"

// TooManyIterations reports whether a PKCS#12 file's MAC demands an unreasonable amount of work. The MAC is checked
// first, and all other key derivations come after that check.
func TooManyIterations(der []byte) bool {
	var pfx struct {
		Version int
		Safe    asn1.RawValue
		Mac     asn1.RawValue `asn1:"optional"`
	}
	if _, err := asn1.Unmarshal(der, &pfx); err != nil {
		return false // the decoder gives a better error
	}
	return hasLarge(pfx.Mac.Bytes, 0)
}

// hasLarge searches DER data recursively for an integer above maxIterations.
func hasLarge(der []byte, depth int) bool {
	for len(der) > 0 && depth < 10 {
		var v asn1.RawValue
		rest, err := asn1.Unmarshal(der, &v)
		if err != nil {
			return false
		}
		der = rest
		var n int64
		if v.Tag == asn1.TagInteger && v.Class == asn1.ClassUniversal {
			if _, err := asn1.Unmarshal(v.FullBytes, &n); err != nil || n > maxIterations {
				return true
			}
		}
		if v.IsCompound && hasLarge(v.Bytes, depth+1) {
			return true
		}
	}
	return false
}

package keystore

import (
	"bytes"
	"encoding/asn1"
	"slices"
	"testing"

	"software.sslmate.com/src/go-pkcs12"
)

// toBER rewrites DER values with indefinite lengths and segmented octet strings. If deep is set, it also rewrites the
// sequences inside the outermost octet strings, which invalidates a MAC.
func toBER(t testing.TB, der []byte, deep bool) (ber []byte) {
	for len(der) > 0 {
		var v asn1.RawValue
		rest, err := asn1.Unmarshal(der, &v)
		if err != nil {
			t.Fatal(err)
		}
		switch id := der[0]; {
		case v.IsCompound:
			ber = slices.Concat(ber, []byte{id, indefiniteLength}, toBER(t, v.Bytes, deep), []byte{0, 0})
		case id == asn1.TagOctetString || id == 0x80:
			if deep {
				v.Bytes = toBER(t, v.Bytes, false)
			}
			ber = append(ber, id|constructed, indefiniteLength)
			for segment := range slices.Chunk(v.Bytes, 200) {
				ber = appendDER(ber, []byte{asn1.TagOctetString}, segment)
			}
			ber = append(ber, 0, 0)
		default:
			ber = append(ber, v.FullBytes...)
		}
		der = rest
	}
	return ber
}

// smallStores returns encrypted stores of one key and certificate, in DER and BER. Half have no MAC, so that their
// mutations reach decryption.
func smallStores(t testing.TB) (stores [][]byte) {
	var source Bundle
	if err := source.Read(Source{Path: "testdata/key-without-chain.p12"}, Secrets{Store: "changeit"}, false); err != nil {
		t.Fatal(err)
	}
	for _, encoder := range []*pkcs12.Encoder{pkcs12.LegacyRC2, pkcs12.Modern2023, pkcs12.Modern2026} {
		der, err := encoder.WithIterations(1).Encode(source.Keys[0], source.Certs[0], nil, "changeit")
		if err != nil {
			t.Fatal(err)
		}
		var elements []asn1.RawValue
		if _, err := asn1.Unmarshal(der, &elements); err != nil {
			t.Fatal(err)
		}
		noMAC := appendDER(nil, der[:1], slices.Concat(elements[0].FullBytes, elements[1].FullBytes))
		stores = append(stores, der, noMAC, toBER(t, der, false), toBER(t, noMAC, true))
	}
	return stores
}

func TestStoresInBER(t *testing.T) {
	for i, store := range smallStores(t) {
		var p Bundle
		if err := p.Decode(store, Source{}, Secrets{Store: "changeit"}, false); err != nil || len(p.Keys) != 1 || len(p.Certs) != 1 {
			t.Errorf("store %d has %d keys and %d certificates: %v", i, len(p.Keys), len(p.Certs), err)
		}
		if new(Bundle).Decode(store, Source{}, Secrets{Store: "wrong"}, false) == nil {
			t.Errorf("store %d opens with a wrong password", i)
		}
		for n := range store {
			if _, _, _, err := readBER(store[:n], 0); err == nil {
				t.Errorf("the first %d bytes of store %d are accepted", n, i)
			}
		}
	}
}

func TestMalformedBER(t *testing.T) {
	for name, b := range map[string][]byte{
		"deep nesting":              append(bytes.Repeat([]byte{0x30, 0x80}, 100), make([]byte, 200)...),
		"an indefinite primitive":   {4, 0x80, 0, 0},
		"a segment of another type": {0x24, 3, 2, 1, 1},
		"a length that overflows":   append([]byte{4, 0x88}, bytes.Repeat([]byte{0xff}, 8)...),
	} {
		if _, _, _, err := readBER(b, 0); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

// No store causes a panic, although its password is known.
func FuzzEncryptedStores(f *testing.F) {
	for _, store := range smallStores(f) {
		f.Add(store)
	}
	f.Fuzz(func(_ *testing.T, b []byte) {
		for _, trust := range []bool{false, true} {
			// A nearly spent budget keeps a mutated iteration count from stalling the fuzzer.
			p := Bundle{Client: true, iterations: maxFileIterations - 100}
			_ = p.pkcs12(b, Source{}, Secrets{Store: "changeit"}, trust)
		}
	})
}

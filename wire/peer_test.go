package wire

import (
	"reflect"
	"testing"
)

// KeyPeer has a codec but is not listed by Codecs.
func TestPeer(t *testing.T) {
	text := "no"
	for _, m := range []Message{
		&PeerRequest{ClusterID: countingID, Call: 3, Body: []byte("{}")},
		&PeerResponse{ErrorCode: CodeNotController, ErrorMessage: &text, Body: []byte{}},
	} {
		got := NewRequest(KeyPeer)
		if _, ok := m.(*PeerResponse); ok {
			got = NewResponse(KeyPeer)
		}
		if err := Decode(got, 0, Append(nil, m, 0)); err != nil || !reflect.DeepEqual(m, got) {
			t.Errorf("%+v came back as %+v, %v", m, got, err)
		}
	}
	frame := AppendRequestFrame(nil, RequestHeader{CorrelationID: 7}, &PeerRequest{})
	if h, body, err := DecodeRequestHeader(frame[SizePrefixBytes:]); err != nil || h.Key != KeyPeer ||
		h.CorrelationID != 7 || len(body) != 19 {
		t.Errorf("%+v, %d bytes, %v", h, len(body), err)
	}
	for _, r := range Codecs() {
		if r.Key >= keyEnd {
			t.Errorf("Codecs lists %v", r.Key)
		}
	}
	if KeyPeer.String() != "Peer" || Supported(KeyPeer, 1) == nil || Supported(keyEnd, 0) == nil {
		t.Error(KeyPeer, Supported(KeyPeer, 1), Supported(keyEnd, 0))
	}
}

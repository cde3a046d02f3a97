package registry

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/streambus/streambus/wire/schema"
)

var errComparing = Errorf(TimedOut, "Timed out comparing the schema with the subject's versions. Try again.")

// find returns the version that equals the request (R9). Of several, it prefers the one that is spelled most like the
// request, and then the newest. A text therefore keeps finding its version when equality is widened.
func (x *examination) find(versions []Version) (_ Version, found bool, err error) {
	if v, found, err := x.findLiteral(versions); found || err != nil {
		return v, found, err
	}
	// A serializer sends the types that an Avro schema references inlined, and the fingerprint covers that.
	inlined := x.request.Type == schema.Avro && len(x.request.References) == 0
	candidates := without(versions, func(v Version) bool {
		return v.Type != x.request.Type || !inlined && !x.request.sameReferences(v.Schema) || !x.request.acceptsContract(v)
	})
	return x.newest(candidates, func(s *summary) bool { return s.fingerprint == x.parsed.Fingerprint() })
}

// findLiteral is find among the versions with the request's references and contract, by text or by literal fingerprint.
func (x *examination) findLiteral(versions []Version) (_ Version, found bool, err error) {
	candidates := without(versions, func(v Version) bool { return !x.request.accepts(v.Schema) })
	if v, found := withText(candidates, x.request.Text); found {
		return v, true, nil
	}
	return x.newest(candidates, func(s *summary) bool { return s.literal == x.parsed.LiteralFingerprint() })
}

// newest returns the newest candidate that has the request's text or an equal summary. If the request cannot be parsed,
// only its text counts.
func (x *examination) newest(candidates []Version, equal func(*summary) bool) (_ Version, found bool, err error) {
	if len(candidates) == 0 {
		return Version{}, false, nil
	}
	if err := x.parse(); err != nil {
		var compact bytes.Buffer
		if isUnparsable(err) && json.Compact(&compact, []byte(x.request.Text)) == nil {
			if v, found := withText(candidates, compact.String()); found {
				return v, true, nil
			}
		}
		return Version{}, false, err
	}
	for _, v := range slices.Backward(candidates) {
		if v.Text == x.request.Text && x.request.sameReferences(v.Schema) {
			return v, true, nil
		}
		if s := x.summarize(v.Schema); s != nil && equal(s) {
			return v, true, nil
		}
		if x.ctx.Err() != nil {
			return Version{}, false, errComparing
		}
	}
	return Version{}, false, nil
}

func withText(versions []Version, text string) (_ Version, found bool) {
	for _, v := range slices.Backward(versions) {
		if v.Text == text {
			return v, true
		}
	}
	return Version{}, false
}

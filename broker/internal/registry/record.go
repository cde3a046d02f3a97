package registry

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/streambus/streambus/wire/schema"
)

// The kinds of records in _schemas. Keys and values are JSON. A null value is a tombstone, and so is an empty one, which
// Karapace writes. Compaction keeps an empty value, but only as the last record of its spelling, where it does no harm.
const (
	kindSchema        = "SCHEMA"         // a version of a subject
	kindConfig        = "CONFIG"         // a Config
	kindMode          = "MODE"           // a Mode
	kindDeleteSubject = "DELETE_SUBJECT" // soft-deletes the versions up to a number
	kindClearSubject  = "CLEAR_SUBJECT"  // drops soft-deleted versions; only other registries write it
	kindContext       = "CONTEXT"        // announces a context
	kindNoop          = "NOOP"
)

// marksKey is the key of the highest ID of each context (R1). Other registries ignore the values of NOOP records, and
// the space keeps theirs from replacing this one in a compaction.
const marksKey = `{"keytype":"NOOP", "magic":0}`

// record is a record to append.
type record struct{ key, value []byte }

// key identifies what a record sets. Compaction compares bytes, so one key can survive in several spellings.
type key struct {
	kind    string
	subject string // or the context, for kindContext
	version int32
}

// The JSON forms. The order of fields is that of other registries, so that keys are spelled alike.
type (
	storedKey struct {
		Kind    string  `json:"keytype"`
		Subject *string `json:"subject"`
		Version int32   `json:"version,omitempty"`
		Context string  `json:"context,omitempty"`
		Magic   int     `json:"magic"`
	}
	storedContext struct {
		Kind    string `json:"keytype,omitempty"`
		Tenant  string `json:"tenant"`
		Context string `json:"context"`
		Magic   *int   `json:"magic,omitempty"`
	}
	storedSchema struct {
		Subject    string          `json:"subject"`
		Version    int32           `json:"version"`
		ID         *int32          `json:"id"`
		MD5        string          `json:"md5,omitempty"`
		Type       schema.Type     `json:"schemaType,omitempty"`
		References []Reference     `json:"references,omitempty"`
		Metadata   json.RawMessage `json:"metadata,omitempty"`
		RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
		Text       *string         `json:"schema"`
		Deleted    bool            `json:"deleted"`
	}
	storedMode struct {
		Mode Mode `json:"mode"`
	}
	storedDeletion struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	storedMarks struct {
		Highest map[string]int32  `json:"highestIds"`
		losses                    // whose IDs they include
		Seen    map[string]losses `json:"seen,omitempty"` // as in state
	}
)

// encode returns this registry's spelling of the key.
func (k key) encode() []byte {
	if k.kind == kindContext {
		return mustJSON(storedContext{k.kind, "default", k.subject, new(int)})
	}
	out := storedKey{Kind: k.kind, Version: k.version}
	if k.subject != "" {
		out.Subject = &k.subject
	}
	if k.kind == kindSchema {
		out.Magic = 1
	}
	return mustJSON(out)
}

// encodeVersion returns the value of a SCHEMA record.
func encodeVersion(v Version) []byte {
	out := storedSchema{Subject: v.Subject, Version: v.Number, ID: &v.ID, References: v.References,
		Metadata: v.Metadata, RuleSet: v.RuleSet, Text: &v.Text, Deleted: v.Deleted}
	if v.Type != schema.Avro {
		out.Type = v.Type
	}
	// another registry would compute another GUID from metadata and rules
	if v.GUID != (schema.GUID{}) && (v.Metadata != nil || v.RuleSet != nil || v.GUID != v.digest()) {
		out.MD5 = base64.StdEncoding.EncodeToString(v.GUID[:])
	}
	return mustJSON(out)
}

// decodeVersion reverses encodeVersion. The GUID is zero unless the value has one.
func decodeVersion(subject string, value []byte) (Version, error) {
	in, err := unmarshalSchema(value)
	if err != nil {
		return Version{}, err
	}
	if in.ID == nil || *in.ID < 0 || in.Text == nil {
		return Version{}, errors.New("it has no ID or no schema")
	}
	s := &Schema{Type: cmp.Or(in.Type, schema.Avro), Text: *in.Text, Metadata: canonicalJSON(in.Metadata),
		RuleSet: canonicalJSON(in.RuleSet), context: contextOf(subject)}
	if len(in.References) > 0 {
		s.References = in.References
	}
	if sum, err := base64.StdEncoding.DecodeString(in.MD5); err == nil && len(sum) == len(s.GUID) {
		s.GUID = schema.GUID(sum)
	}
	return Version{Subject: subject, Number: in.Version, ID: *in.ID, Deleted: in.Deleted, Schema: s}, nil
}

// event is a decoded record. Of the values, only that of its kind is set.
type event struct {
	offset    int64
	spelling  string // the key's bytes
	key       key
	tombstone bool
	err       error // why the record is unreadable

	version Version // if err is set, only the ID that the record seems to have
	config  Config
	mode    Mode
	upTo    int32
	marks   storedMarks
}

// decodeRecord accepts any bytes, and does not retain them.
func decodeRecord(offset int64, k, value []byte) event {
	e := event{offset: offset, spelling: string(k), tombstone: len(value) == 0}
	if e.err = e.decodeKey(k); e.err == nil && !e.tombstone {
		e.err = e.decodeValue(value)
	}
	if e.err != nil {
		if m := idField.FindSubmatch(value); m != nil {
			id, err := strconv.ParseInt(string(m[1]), 10, 32)
			if err == nil {
				e.version.ID = int32(id)
			}
		}
	}
	return e
}

// idField finds the ID in an unreadable value. Quotes within a schema's text are escaped, so they do not match.
var idField = regexp.MustCompile(`[{,]\s*"id"\s*:\s*"?(\d+)`)

func (e *event) decodeKey(k []byte) error {
	var in storedKey
	if err := json.Unmarshal(k, &in); err != nil {
		return fmt.Errorf("the key is invalid: %w", err)
	}
	e.key.kind = in.Kind
	if in.Subject != nil {
		e.key.subject = Qualify(DefaultContext, *in.Subject)
	}
	switch in.Kind {
	case kindSchema:
		e.key.version = in.Version
		if in.Version < 1 || isScope(e.key.subject) {
			return errors.New("the key has no subject or no version")
		}
	case kindContext:
		e.key.subject = in.Context
	case kindConfig, kindMode, kindDeleteSubject, kindClearSubject, kindNoop:
	default:
		return fmt.Errorf("the key type %.40q is not supported", in.Kind)
	}
	return nil
}

func (e *event) decodeValue(value []byte) (err error) {
	switch e.key.kind {
	case kindSchema:
		if e.version, err = decodeVersion(e.key.subject, value); err == nil {
			e.version.Number = e.key.version
			e.version.defaultGUID()
		}
	case kindConfig:
		if err = json.Unmarshal(value, &e.config); err == nil {
			e.config = Config{}.with(e.config)
			delete(e.config, "subject")
			if _, set := e.config[LevelField]; set {
				var level schema.Level
				level, err = schema.ParseLevel(e.config.text(LevelField))
				e.config[LevelField] = mustJSON(level)
			}
		}
	case kindMode:
		var in storedMode
		if err = json.Unmarshal(value, &in); err == nil && in.Mode == "" {
			err = errors.New("it has no mode")
		}
		e.mode = in.Mode
	case kindDeleteSubject:
		var in storedDeletion
		err = json.Unmarshal(value, &in)
		e.upTo = in.Version
	case kindNoop:
		if e.spelling == marksKey {
			err = json.Unmarshal(value, &e.marks)
		}
	}
	if err != nil {
		return fmt.Errorf("the value is invalid: %w", err)
	}
	return nil
}

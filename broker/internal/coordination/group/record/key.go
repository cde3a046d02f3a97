package record

import "fmt"

// ID is a topic ID.
type ID = [16]byte

// Kind is a record type, stored as the version of the key.
type Kind int16

// The record types, with Kafka's numbers.
const (
	OffsetOld    Kind = 0 // decoded as Offset, never written
	Offset       Kind = 1
	Classic      Kind = 2
	Consumer     Kind = 3
	Partitions   Kind = 4 // only tombstones are written
	Member       Kind = 5
	Target       Kind = 6
	MemberTarget Kind = 7
	Current      Kind = 8
	ShareMember  Kind = 10
	Share        Kind = 11
	Regex        Kind = 16
	ShareState   Kind = 1000 // StreamBus's own
)

// Key is a record key. Kind determines which fields are used. It is comparable.
type Key struct {
	Kind      Kind
	Group     string
	Name      string // the topic, the member or the regular expression
	Topic     ID     // for ShareState
	Partition int32  // for Offset and ShareState
}

func (k *Key) visit(c *codec) (known bool) {
	kind := int16(k.Kind)
	c.i16(&kind)
	k.Kind = Kind(kind)
	switch k.Kind {
	case OffsetOld, Offset:
		c.str(&k.Group)
		c.str(&k.Name)
		c.i32(&k.Partition)
	case Classic, Consumer, Partitions, Target, Share:
		c.str(&k.Group)
	case Member, MemberTarget, Current, Regex, ShareMember:
		c.str(&k.Group)
		c.str(&k.Name)
	case ShareState:
		c.str(&k.Group)
		c.id(&k.Topic)
		c.i32(&k.Partition)
	default:
		return false
	}
	return true
}

// Append encodes the key. Errors: ErrRecord if a name is too long.
func (k Key) Append(dst []byte) ([]byte, error) {
	c := codec{b: dst, writing: true}
	if !k.visit(&c) {
		c.fail("kind %d", k.Kind)
	}
	return c.b, c.err
}

// DecodeKey decodes a key. For an unknown kind it returns known == false and no error. OffsetOld is returned as Offset.
// Errors: ErrRecord.
func DecodeKey(b []byte) (k Key, known bool, err error) {
	c := codec{b: b}
	known = k.visit(&c)
	if c.err != nil {
		return k, known, fmt.Errorf("key: %w", c.err)
	}
	if !known {
		return k, false, nil
	}
	if len(c.b) > 0 {
		c.fail("key: %d trailing bytes", len(c.b))
	}
	if k.Kind == OffsetOld {
		k.Kind = Offset
	}
	return k, true, c.err
}

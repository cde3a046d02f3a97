package record

import "fmt"

// Value is a record value: a pointer to one of the structs below.
type Value interface {
	// versions returns the highest readable version, the version written, and the first flexible version.
	versions() (highest, written, flexible int16)
	visit(c *codec, version int16)
}

// New returns an empty Value for a kind, or nil if the kind has none.
func New(k Kind) Value {
	switch k {
	case Offset, OffsetOld:
		return new(OffsetValue)
	case Classic:
		return new(ClassicValue)
	case Consumer:
		return new(ConsumerValue)
	case Member:
		return new(MemberValue)
	case Target:
		return new(TargetValue)
	case MemberTarget:
		return new(MemberTargetValue)
	case Current:
		return new(CurrentValue)
	case Regex:
		return new(RegexValue)
	case Share:
		return new(ShareValue)
	case ShareMember:
		return new(ShareMemberValue)
	case ShareState:
		return new(ShareStateValue)
	}
	return nil
}

// Append encodes v. Errors: ErrRecord if a name is too long.
func Append(dst []byte, v Value) ([]byte, error) {
	_, version, flexible := v.versions()
	c := codec{b: dst, writing: true, flexible: version >= flexible}
	c.i16(&version)
	v.visit(&c, version)
	return c.b, c.err
}

// Decode decodes b into v, which does not alias b. Errors: ErrRecord.
func Decode(b []byte, v Value) error {
	c := codec{b: b}
	var version int16
	c.i16(&version)
	highest, _, flexible := v.versions()
	if c.err == nil && (version < 0 || version > highest) {
		c.fail("unknown version %d of %T", version, v)
	}
	if c.err != nil {
		return c.err
	}
	c.flexible = version >= flexible
	v.visit(&c, version)
	if c.err == nil && len(c.b) > 0 {
		c.fail("%d trailing bytes", len(c.b))
	}
	if c.err != nil {
		return fmt.Errorf("%T: %w", v, c.err)
	}
	return nil
}

// OffsetValue is a committed offset.
type OffsetValue struct {
	Offset    int64
	Epoch     int32 // leader epoch of the last consumed record; -1 if unknown
	Metadata  string
	CommitMs  int64
	ExpireMs  int64 // version 1 only, else -1: an expiry time that overrides the broker's retention
	HasExpiry bool
	Topic     ID // version 4 only, else zero: distinguishes topics that had the same name
}

func (v *OffsetValue) versions() (highest, written, flexible int16) {
	if v.HasExpiry { // as in Kafka; the requests that set an expiry (OffsetCommit v2 to v4) have no leader epoch
		return 4, 1, 4
	}
	return 4, 4, 4
}

func (v *OffsetValue) visit(c *codec, version int16) {
	c.i64(&v.Offset)
	if version >= 3 {
		c.i32(&v.Epoch)
	} else {
		v.Epoch = -1
	}
	c.str(&v.Metadata)
	c.i64(&v.CommitMs)
	if version == 1 {
		c.i64(&v.ExpireMs)
		v.HasExpiry = v.ExpireMs >= 0
	}
	c.tags(tag{0, v.Topic != ID{}, func(c *codec) { c.id(&v.Topic) }})
}

// ClassicValue is the current generation of a classic group. Without members, the group is empty.
type ClassicValue struct {
	ProtocolType string
	Generation   int32
	Protocol     string
	Leader       string
	StateMs      int64 // time of the last state change; -1 if unknown
	Members      []ClassicMember
}

// ClassicMember is a member of the generation.
type ClassicMember struct {
	ID, Instance         string
	ClientID, ClientHost string
	RebalanceMs          int32
	SessionMs            int32
	Subscription         []byte // the member's metadata for the selected protocol
	Assignment           []byte
}

func (*ClassicValue) versions() (highest, written, flexible int16) { return 4, 3, 4 }

func (v *ClassicValue) visit(c *codec, version int16) {
	c.str(&v.ProtocolType)
	c.i32(&v.Generation)
	c.nstr(&v.Protocol)
	c.nstr(&v.Leader)
	if version >= 2 {
		c.i64(&v.StateMs)
	} else {
		v.StateMs = -1
	}
	list(c, &v.Members, 7, func(c *codec, m *ClassicMember) {
		c.str(&m.ID)
		if version >= 3 {
			c.nstr(&m.Instance)
		}
		c.str(&m.ClientID)
		c.str(&m.ClientHost)
		if version >= 1 {
			c.i32(&m.RebalanceMs)
		}
		c.i32(&m.SessionMs)
		if version < 1 {
			m.RebalanceMs = m.SessionMs
		}
		c.bytes(&m.Subscription)
		c.bytes(&m.Assignment)
		c.tags()
	})
	c.tags()
}

// ConsumerValue is the epoch of a consumer group.
type ConsumerValue struct {
	Epoch        int32
	MetadataHash int64 // of the subscribed topics
}

func (*ConsumerValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *ConsumerValue) visit(c *codec, _ int16) {
	c.i32(&v.Epoch)
	c.tags(tag{0, v.MetadataHash != 0, func(c *codec) { c.i64(&v.MetadataHash) }})
}

// MemberValue is the metadata of a consumer group member.
type MemberValue struct {
	Instance, Rack       string
	ClientID, ClientHost string
	Topics               []string // subscribed by name
	Regex                string
	RebalanceMs          int32
	Assignor             string
	Classic              *ClassicInfo // nil unless the member uses the classic protocol
}

// ClassicInfo is the extra metadata of a classic member of a consumer group.
type ClassicInfo struct {
	SessionMs int32
	Protocols []ClassicProtocol
}

// ClassicProtocol is an assignor that a classic member supports, with the member's metadata for it.
type ClassicProtocol struct {
	Name     string
	Metadata []byte
}

func (*MemberValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *MemberValue) visit(c *codec, _ int16) {
	c.nstr(&v.Instance)
	c.nstr(&v.Rack)
	c.str(&v.ClientID)
	c.str(&v.ClientHost)
	c.strings(&v.Topics)
	c.nstr(&v.Regex)
	c.i32(&v.RebalanceMs)
	c.nstr(&v.Assignor)
	c.tags(tag{0, v.Classic != nil, v.visitClassic})
}

// visitClassic codes a nullable struct: the byte 1 and its fields, or -1 for null.
func (v *MemberValue) visitClassic(c *codec) {
	present := int8(1)
	c.i8(&present)
	if present < 0 || c.err != nil {
		return
	}
	if !c.writing {
		v.Classic = new(ClassicInfo)
	}
	x := v.Classic
	c.i32(&x.SessionMs)
	list(c, &x.Protocols, 3, func(c *codec, p *ClassicProtocol) {
		c.str(&p.Name)
		c.bytes(&p.Metadata)
		c.tags()
	})
	c.tags()
}

// TargetValue is the assignment epoch.
type TargetValue struct {
	Epoch       int32
	TimestampMs int64 // when the target was computed; 0 if unknown
}

func (*TargetValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *TargetValue) visit(c *codec, _ int16) {
	c.i32(&v.Epoch)
	c.tags(tag{0, v.TimestampMs != 0, func(c *codec) { c.i64(&v.TimestampMs) }})
}

// TopicPartitions lists partitions of one topic.
type TopicPartitions struct {
	Topic      ID
	Partitions []int32
	Epochs     []int32 // in a CurrentValue, the epoch at which each was assigned; nil if unknown
}

func (c *codec) topics(v *[]TopicPartitions) {
	list(c, v, 18, func(c *codec, t *TopicPartitions) {
		c.id(&t.Topic)
		c.ints(&t.Partitions)
		c.tags(tag{0, len(t.Epochs) > 0, func(c *codec) { c.ints(&t.Epochs) }})
	})
}

// MemberTargetValue is the target assignment of a member.
type MemberTargetValue struct {
	Topics []TopicPartitions
}

func (*MemberTargetValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *MemberTargetValue) visit(c *codec, _ int16) {
	c.topics(&v.Topics)
	c.tags()
}

// CurrentValue is a member's current assignment and reconciliation state.
type CurrentValue struct {
	Epoch, Previous int32
	State           int8 // 0 stable, 1 unrevoked partitions, 2 unreleased partitions
	Assigned        []TopicPartitions
	Revoking        []TopicPartitions
}

func (*CurrentValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *CurrentValue) visit(c *codec, _ int16) {
	c.i32(&v.Epoch)
	c.i32(&v.Previous)
	c.i8(&v.State)
	c.topics(&v.Assigned)
	c.topics(&v.Revoking)
	c.tags()
}

// RegexValue lists the topics that a regular expression resolved to.
type RegexValue struct {
	Topics      []string
	Version     int64 // of the metadata image that resolved it
	TimestampMs int64
}

func (*RegexValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *RegexValue) visit(c *codec, _ int16) {
	c.strings(&v.Topics)
	c.i64(&v.Version)
	c.i64(&v.TimestampMs)
	c.tags()
}

package record

// ShareValue is the epoch of a share group.
type ShareValue struct {
	Epoch        int32
	MetadataHash int64 // of the subscribed topics and the silent members
}

func (*ShareValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *ShareValue) visit(c *codec, _ int16) {
	c.i32(&v.Epoch)
	c.i64(&v.MetadataHash)
	c.tags()
}

// ShareMemberValue is the metadata of a share group member.
type ShareMemberValue struct {
	Rack                 string
	ClientID, ClientHost string
	Topics               []string
}

func (*ShareMemberValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *ShareMemberValue) visit(c *codec, _ int16) {
	c.nstr(&v.Rack)
	c.str(&v.ClientID)
	c.str(&v.ClientHost)
	c.strings(&v.Topics)
	c.tags()
}

// ShareStateValue is the whole state of one share partition. Package share/state explains the fields.
type ShareStateValue struct {
	LeaderEpoch int32 // the highest in which the share partition was opened; -1 if it never was
	Token       int64 // of the latest Open; 0 if there is none since the state was created or reset
	Sequence    int64 // of the latest Save under Token
	LogEpoch    int32
	Start       int64 // -1 until a leader resolves it
	Finished    int64
	Runs        []byte
	Lost        int64 // a tagged field, which earlier releases skip
	// Binding is tagged too. It is the leader epoch in which Start was reset, plus one; -1 if Start was beyond the log.
	Binding int32

	DeadLetters, Dropped, LastDropped int64 // together one tagged field
}

func (*ShareStateValue) versions() (highest, written, flexible int16) { return 0, 0, 0 }

func (v *ShareStateValue) visit(c *codec, _ int16) {
	c.i32(&v.LeaderEpoch)
	c.i64(&v.Token)
	c.i64(&v.Sequence)
	c.i32(&v.LogEpoch)
	c.i64(&v.Start)
	c.i64(&v.Finished)
	c.bytes(&v.Runs)
	c.tags(tag{0, v.Lost != 0, func(c *codec) { c.i64(&v.Lost) }}, tag{1, v.Binding != 0, func(c *codec) { c.i32(&v.Binding) }},
		tag{2, v.DeadLetters != 0 || v.Dropped != 0 || v.LastDropped != 0, func(c *codec) {
			c.i64(&v.DeadLetters)
			c.i64(&v.Dropped)
			c.i64(&v.LastDropped)
		}})
}

package shape

// Layout tells which members the JSON of a decoded record can have. Unlike a Shape, it covers all that the schema allows.
type Layout interface {
	// Members returns the members of the objects at a path of member names. A path leads through arrays. open says that
	// such an object can also have members of any other name, as a map does.
	Members(path []string) (members []Member, open bool)
}

// Member is a member of a decoded object.
type Member struct {
	Name  string
	Alias string // another name by which users know it, but which a decoder does not write
	// Defaulted says that the decoder writes a default value if the record lacks the member.
	Defaulted bool
}

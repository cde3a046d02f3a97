// Package shape describes the JSON documents to generate for a schema, independently of the schema's format. The
// formats in wire/schema build shapes, and loadscript draws documents from them.
//
// A shape is a plausible subset of what its schema allows, such as small positive numbers and short words. Shapes form
// a graph, which has cycles if the schema is recursive.
package shape

// Kind selects the fields of a Shape that apply.
type Kind int

// The kinds of shape.
const (
	Impossible  Kind = iota // the schema allows no value, for the Reason
	Unsupported             // values may exist, but none can be generated, for the Reason
	Literal                 // one of Literals
	Number                  // Step times an integer from Min to Max, divided by 10^Decimals
	Text                    // a string of Min to Max letters
	Pattern                 // a string of Min to Max characters that matches the regular expression Format
	Time                    // the current time, as a string in the strftime Format
	Array                   // Min to Max items: first those of Prefix, then Items
	Object                  // Fields, and Min to Max further members with names from Keys and values from Items
	Choice                  // one of Choices
)

// Shape is a set of JSON values.
type Shape struct {
	Kind     Kind
	Reason   string // also of Accepts: the constraint that it checks
	Literals []string
	Min, Max int64
	Step     int64
	Decimals int
	Format   string

	Prefix      []*Shape
	Items, Keys *Shape
	Unique      bool // the items must differ
	Fields      []Field
	Wrapper     bool // the object only names the type of its one field, so paths skip it
	Choices     []*Shape

	// Accepts, if set, checks the constraints that the other fields cannot express. A rejected value is drawn again.
	Accepts func(value []byte) bool
}

// Field is a member of an object.
type Field struct {
	Name     string
	Alias    string // another name by which users know it
	Shape    *Shape
	Optional bool
	OneOf    int // if positive, an object has at most one of the fields with this number
}

// Unbounded is the Max of a length without a limit.
const Unbounded = 1 << 40

// OneOf returns the shape of some JSON texts.
func OneOf(literals ...string) *Shape { return &Shape{Kind: Literal, Literals: literals} }

// Range returns the shape of the integers from lo to hi, each divided by 10^decimals.
func Range(lo, hi int64, decimals int) *Shape {
	return &Shape{Kind: Number, Min: lo, Max: hi, Step: 1, Decimals: decimals}
}

// Matching returns the shape of the strings that match a regular expression.
func Matching(expression string) *Shape {
	return &Shape{Kind: Pattern, Format: expression, Max: Unbounded}
}

// ArrayOf returns the shape of arrays of any length.
func ArrayOf(items *Shape) *Shape { return &Shape{Kind: Array, Items: items, Max: Unbounded} }

// MapOf returns the shape of objects with any number of members.
func MapOf(keys, values *Shape) *Shape {
	return &Shape{Kind: Object, Keys: keys, Items: values, Max: Unbounded}
}

// The shapes of the types that all formats have. They must not be modified.
var (
	Null      = OneOf("null")
	Bool      = OneOf("false", "true")
	Int       = Range(1, 1000, 0)
	Long      = Range(1, 1_000_000_000, 0)
	Float     = Range(1, 100_000, 2)
	Word      = &Shape{Kind: Text, Max: Unbounded}
	Base64    = Matching(`[A-Za-z0-9]{16}`)
	UUID      = Matching(`[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}`)
	Date      = Matching(`202[0-5]-(0[1-9]|1[0-2])-(0[1-9]|1\d|2[0-8])`)
	TimeOfDay = Matching(`(0\d|1\d|2[0-3]):[0-5]\d:[0-5]\d`)
	Timestamp = &Shape{Kind: Time, Format: "%FT%T.%LZ"}
)

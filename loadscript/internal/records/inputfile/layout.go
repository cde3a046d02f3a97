package inputfile

// Layout describes how a file stores its records.
type Layout struct {
	// Name is the file's name, whose extension tells a table from other text.
	Name string
	// Records is "lines", "length" or "whole".
	Records string
	// Header says whether to skip the first record. If it is nil, only a table has a header.
	Header *bool

	// Skip is the number of lines above a table. If it is nil, the header is looked for.
	Skip *int
	// JSON converts each row of a table to an object, with the Types of the columns that are named there.
	JSON  bool
	Types map[string]string
}

// IsTable reports whether the file is a .csv or .tsv file, or another that is converted to JSON and is not JSON already.
func (l *Layout) IsTable() bool {
	return l.Records == "lines" && (IsTable(l.Name) || (l.JSON && !isJSONName(l.Name)))
}

func (l *Layout) hasHeader() bool { return l.Header == nil || *l.Header }

func (l *Layout) newTable(text []byte) *Table {
	switch {
	case l.Skip != nil:
		return NewTable(text, *l.Skip)
	case l.hasHeader():
		return NewTable(text, FindHeader)
	}
	return NewTable(text, 0)
}

// Split returns the records of a whole file, in at most limit bytes, and its guesses about a table.
func (l *Layout) Split(raw []byte, limit int) (pool [][]byte, notes []string, err error) {
	if l.IsTable() {
		return l.splitTable(raw, limit)
	}
	pool, err = l.split(raw, limit)
	return pool, nil, err
}

// split divides the content of a file that is not a table into records.
func (l *Layout) split(text []byte, limit int) (pool [][]byte, err error) {
	switch l.Records {
	case "whole":
		pool = [][]byte{text}
	case "length":
		pool, err = Framed(text, limit)
	default:
		pool, err = Samples(l.Name, text, limit)
	}
	if l.Header != nil && *l.Header {
		pool = pool[min(1, len(pool)):]
	}
	return pool, err
}

// splitTable returns a record for each row of a table, and the guesses that it made.
func (l *Layout) splitTable(raw []byte, limit int) (pool [][]byte, notes []string, err error) {
	text, err := Text(raw, limit)
	if err != nil {
		return nil, nil, err
	}
	header, table := l.hasHeader(), l.newTable(text)
	if header {
		table.DropTotal()
	}
	if l.JSON {
		if err = CheckUTF8(text); err == nil {
			pool, err = table.Objects(l.Types, limit)
		}
	} else {
		pool, err = table.Rows()
		if header && len(pool) > 0 && (len(pool) > 1 || l.Header != nil) { // by default, an only row is data
			pool = pool[1:]
		}
	}
	return pool, table.Notes, err
}

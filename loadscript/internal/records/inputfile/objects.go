package inputfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// The types of a column in Table.Objects.
const (
	stringColumn = "string"
	numberColumn = "number"
	boolColumn   = "bool"
	omitColumn   = "omit"
	// commaColumn is a numberColumn with decimal commas, in which points separate thousands. Only Table.types chooses it.
	commaColumn = "number with a decimal comma"
)

// ColumnTypes lists the types that Table.Objects accepts.
var ColumnTypes = []string{stringColumn, numberColumn, boolColumn, omitColumn}

// isNumber reports whether a cell is a number as JSON writes it, which excludes IDs and postcodes with a leading zero.
func isNumber(cell string) bool {
	cell = strings.TrimSpace(cell)
	return cell != "" && strings.TrimLeft(cell, "0123456789+-.eE") == "" && json.Valid([]byte(cell))
}

var commaNumber = regexp.MustCompile(`^-?(\d+|\d{1,3}(\.\d{3})+)(,\d+)?([eE][-+]?\d+)?$`)

// withDecimalPoint returns a cell of a commaColumn as a JSON number, or "" if it is none.
func withDecimalPoint(cell string) string {
	cell = strings.TrimSpace(cell)
	number := strings.Replace(strings.ReplaceAll(cell, ".", ""), ",", ".", 1)
	if !commaNumber.MatchString(cell) || !isNumber(number) {
		return ""
	}
	return number
}

// typeOf returns the narrowest type of a cell, or "" if it is empty.
func typeOf(cell string) string {
	switch cell = strings.TrimSpace(cell); {
	case cell == "":
		return ""
	case isNumber(cell):
		return numberColumn
	case strings.EqualFold(cell, "true"), strings.EqualFold(cell, "false"):
		return boolColumn
	}
	return stringColumn
}

// Objects returns each row below the header as a JSON object with a field for each column, in at most limit bytes.
// A column has the type that chosen gives it. Otherwise it is a number or a bool if all its non-empty cells are, and
// else a string. An empty number or bool is null. A column of strings that looks numeric gets a note.
func (t *Table) Objects(chosen map[string]string, limit int) (list [][]byte, err error) {
	if err := t.infer(chosen); err != nil {
		return nil, err
	}
	return t.objects(t.types(chosen), limit)
}

// objects is Objects for a table whose names and types are known.
func (t *Table) objects(byName map[string]string, limit int) (list [][]byte, err error) {
	header, types := t.names, make([]string, len(t.names))
	for i, name := range header {
		types[i] = byName[name]
	}
	var object bytes.Buffer
	encoder := json.NewEncoder(&object)
	encoder.SetEscapeHTML(false)
	quote := func(s string) {
		if !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }) {
			object.Write(append(append(append(object.AvailableBuffer(), '"'), s...), '"'))
			return
		}
		_ = encoder.Encode(s)             // cannot fail: a string, written to memory
		object.Truncate(object.Len() - 1) // the encoder's newline
	}
	size := 0
	err = t.eachBelow(header, func(line int, cells []string) error {
		object.Reset()
		object.WriteByte('{')
		for i, name := range header {
			if types[i] == omitColumn {
				continue
			}
			if object.Len() > 1 {
				object.WriteByte(',')
			}
			quote(name)
			object.WriteByte(':')
			switch text := cell(cells, i); {
			case types[i] == stringColumn:
				quote(text)
			case strings.TrimSpace(text) == "":
				object.WriteString("null")
			case typeOf(text) == types[i]:
				object.WriteString(strings.ToLower(strings.TrimSpace(text)))
			case types[i] == commaColumn:
				number := withDecimalPoint(text)
				if number == "" {
					return fmt.Errorf("line %d has %.40q in column %.60q, whose other numbers are written like 1.234,5", line, text, name)
				}
				object.WriteString(number)
			default:
				return fmt.Errorf("line %d has %.40q in column %.60q, which is not a %s as JSON writes it", line, text, name, types[i])
			}
		}
		object.WriteByte('}')
		if size += object.Len(); size > limit {
			return fmt.Errorf("%w %dMiB as JSON", ErrTooLarge, limit>>20)
		}
		list = append(list, bytes.Clone(object.Bytes()))
		return nil
	})
	return list, err
}

// infer reads the names of the columns, and adds the cells of the text to what is known about their types.
func (t *Table) infer(chosen map[string]string) error {
	header, err := t.header()
	if err != nil {
		return err
	}
	seen := map[string]bool{}
	for _, name := range header {
		if seen[name] {
			return fmt.Errorf("has two columns named %.60q: rename one", name)
		}
		seen[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(chosen)) {
		if !seen[name] {
			return errNoColumn(name, header)
		}
	}
	if !t.continued {
		t.names, t.found = header, make([]inference, len(header))
	}
	return t.eachBelow(header, func(line int, cells []string) error {
		for i, text := range cells[:width(cells)] {
			t.found[i].add(line, text)
		}
		return nil
	})
}

// types returns the type of each column by its name, after infer.
func (t *Table) types(chosen map[string]string) map[string]string {
	types := map[string]string{}
	for i, name := range t.names {
		f := t.found[i]
		commas := f.commas && t.delimiter == ';'
		types[name] = cmp.Or(chosen[name], f.kind, stringColumn)
		if chosen[name] == numberColumn && commas {
			types[name] = commaColumn
		}
		if chosen[name] == "" && f.amounts && f.oddLine > 0 {
			note := fmt.Sprintf(`column %.60q is sent as strings, because %.40q in line %d is not a number `+
				`as JSON writes it; types = {%.60[1]q: "string"} confirms that`, name, f.odd, f.oddLine)
			if commas {
				note += `, and "number" reads its decimal commas`
			}
			t.Notes = append(t.Notes, note)
		}
	}
	return types
}

// inference is what a column's cells say about its type.
type inference struct {
	kind    string // the type that all non-empty cells have
	amounts bool   // some cells are numbers, perhaps with a decimal comma or thousands separators
	commas  bool   // some cells are numbers with a decimal comma
	odd     string // the first cell that is neither a JSON number nor an ID of digits
	oddLine int
}

var (
	amount = regexp.MustCompile(`^-?\d{1,3}([,.]\d{3})*[,.]\d+$|^-?\d+,\d+$`)
	digits = regexp.MustCompile(`^\d+$`)
)

func (f *inference) add(line int, cell string) {
	kind := typeOf(cell)
	if kind == "" {
		return
	}
	if f.kind = cmp.Or(f.kind, kind); f.kind != kind {
		f.kind = stringColumn
	}
	f.amounts = f.amounts || kind == numberColumn || (cell[0] <= '9' && amount.MatchString(cell))
	f.commas = f.commas || (strings.Contains(cell, ",") && withDecimalPoint(cell) != "")
	if f.oddLine == 0 && kind != numberColumn && !digits.MatchString(cell) {
		f.odd, f.oddLine = cell, line
	}
}

package client

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/properties"
	"github.com/streambus/streambus/internal/textfile"
)

// Status says what became of a property.
type Status string

// The statuses of a property.
const (
	Applied  Status = "applied"
	NoEffect Status = "no effect"
	Refused  Status = "refused"
)

// Outcome is the status of one line of a file. It holds no secret.
type Outcome struct {
	Line    int
	Name    string // as the file spells it; empty if the line may be part of a secret
	Value   string // only of the properties that the table marks as public
	Status  Status
	Reason  string // for Applied, a qualification if there is one
	Unknown bool   // the table lacks the name
}

// Properties is a client configuration file with the names of Kafka's Java client or of librdkafka.
//
// A property has no effect until a program takes its value, so Outcomes cannot claim more than the program did. Methods
// name a property by its first name in the table. The zero value is an empty file. It is not safe for concurrent use.
type Properties struct {
	Path string

	lines  []*line
	byName map[string]*line
}

type line struct {
	Outcome
	value   string
	unset   bool   // the value is empty, which selects the default
	without string // the part of an applied property that has no effect
}

// ReadProperties reads a file, and then the overrides of a command line, which have no Line. The error lists the
// properties that the table refuses.
func ReadProperties(path string, overrides ...properties.Entry) (*Properties, error) {
	b, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	p := NewProperties(path, append(properties.Parse(b), overrides...))
	p.tolerateStrayLines()
	return p, p.Err()
}

// tolerateStrayLines reports the lines that are no properties instead of refusing them, because Java ignores them. A file
// without any known property stays refused: it must be the wrong file.
func (p *Properties) tolerateStrayLines() {
	for _, l := range p.lines {
		if l.Name == "" && len(p.byName) > 0 {
			l.Status, l.Reason = NoEffect, "it "+l.Reason
		}
	}
}

// keyForm is the form of a property's name. Other text in its place may be the rest of a wrapped secret.
var keyForm = regexp.MustCompile(`^[a-z][a-zA-Z0-9_-]{0,40}(\.[a-zA-Z0-9_-]{1,40}){1,12}$`)

// environmentForm begins a security property that is spelled like an environment variable or a Python argument.
var environmentForm = regexp.MustCompile(`^(?:(?i:security|ssl|sasl)_|(?:SECURITY|SSL|SASL)\.)`)

// NewProperties checks entries against the table. As in Java, the last entry for a property counts.
func NewProperties(path string, entries []properties.Entry) *Properties {
	p := &Properties{Path: path, byName: map[string]*line{}}
	for _, e := range entries {
		l := &line{Outcome: Outcome{Line: e.Line, Name: e.Key, Status: NoEffect}, value: e.Value}
		p.lines = append(p.lines, l)
		d := lookup(e.Key)
		if d == nil {
			l.classifyUnknown(e)
			continue
		}
		if d.literal {
			l.value = e.Raw
		}
		l.classify(d)
		if earlier := p.byName[d.names[0]]; earlier != nil && earlier.value == l.value {
			earlier.Status = "" // a repetition is not worth a report
		} else if earlier != nil && l.Line == 0 {
			earlier.Status, earlier.Reason = NoEffect, "the command line overrides it"
		} else if earlier != nil {
			earlier.Status, earlier.Reason = NoEffect, fmt.Sprintf("line %d overrides it", l.Line)
		}
		p.byName[d.names[0]] = l
	}
	return p
}

func (l *line) classify(d *definition) {
	l.Reason = cmp.Or(d.noEffect, "this command does not use it")
	// An empty security.protocol must not mean PLAINTEXT, and an empty algorithm turns off the check of host names.
	if l.value == "" && d.names[0] != "security.protocol" && d.names[0] != "ssl.endpoint.identification.algorithm" {
		l.unset, l.Reason = true, "it is empty"
	} else if d.refused != "" {
		l.Status, l.Reason = Refused, d.refused
	} else if d.check != nil {
		var err error
		if l.value, err = d.check(l.value); err != nil {
			l.Status, l.Reason = Refused, err.Error()
		} else if d.public {
			l.Value = l.value
		}
	}
}

// classifyUnknown reports an unknown property, as Java does. It refuses one that may have been meant to secure the
// connection.
func (l *line) classifyUnknown(e properties.Entry) {
	l.Unknown, l.Reason = true, "it is not a known property"
	switch prefix, _, _ := strings.Cut(e.Key, "."); {
	case environmentForm.MatchString(e.Key):
		l.Name, l.Status = environmentForm.FindString(e.Key)+"…", Refused
		l.Reason = "is not a property: write its name in lower case, with dots"
	case !keyForm.MatchString(e.Key) || e.Bare:
		l.Name, l.Status = "", Refused
		l.Reason = `is not a property; to continue a value on the next line, end its line with a \`
	case e.Value != "" && (prefix == "security" || prefix == "ssl" || prefix == "sasl"):
		l.Status, l.Reason = Refused, "is not a supported security property: check its spelling, or remove it"
	}
}

// Has reports whether the file has a valid value for a property.
func (p *Properties) Has(name string) bool {
	if d := lookup(name); d == nil || d.names[0] != name {
		panic("client: " + name + " is not the first name of a property in the table")
	}
	return p.byName[name] != nil && p.byName[name].Status != Refused && !p.byName[name].unset
}

// Take returns a property's value in Java's spelling, and marks it as applied. It returns "" if the file lacks it.
func (p *Properties) Take(name string) string {
	if !p.Has(name) {
		return ""
	}
	p.set(name, Applied, "")
	return p.byName[name].value
}

// TakeUnlisted is Take for a property that the table lacks, because only one command uses it.
func (p *Properties) TakeUnlisted(name string) string {
	for _, l := range slices.Backward(p.lines) {
		if l.Name == name {
			l.Status, l.Reason, l.Unknown = Applied, "", false
			return l.value
		}
	}
	return ""
}

// CommandLine is the place of the properties that come from no file.
const CommandLine = "command line"

// Place returns "path:line" for a line of the file, and CommandLine for line 0.
func (p *Properties) Place(line int) string {
	if line == 0 {
		return CommandLine
	}
	return fmt.Sprintf("%s:%d", p.Path, line)
}

// TakeInt is Take for a property that the table checks to be a number. It rounds a fraction up, and returns 0 if the file
// lacks the property.
func (p *Properties) TakeInt(name string) int {
	f, _ := strconv.ParseFloat(p.Take(name), 64)
	n := int(math.Ceil(f))
	if float64(n) != f {
		p.Qualify(name, fmt.Sprintf("as %d, the next whole number", n))
	}
	return n
}

// omit records that a part of an applied property has no effect.
func (p *Properties) omit(name, part string) {
	p.Qualify(name, "without "+part)
	p.byName[name].without = part
}

// Qualify records how the effect of an applied property differs from its value.
func (p *Properties) Qualify(name, how string) { p.set(name, Applied, how) }

// Ignore records why properties have no effect.
func (p *Properties) Ignore(why string, names ...string) {
	for _, name := range names {
		p.set(name, NoEffect, why)
	}
}

func (p *Properties) set(name string, s Status, reason string) {
	if p.Has(name) {
		p.byName[name].Status, p.byName[name].Reason = s, reason
	}
}

// ignoreGroup records why the properties of a group have no effect, except for those that were applied.
func (p *Properties) ignoreGroup(g Group, why string) {
	for name, l := range p.byName {
		if d := lookup(name); d.group == g && d.noEffect == "" && l.Status == NoEffect && !l.unset {
			l.Reason = why
		}
	}
}

// refuse marks a property as refused, and returns the resulting Err. The file need not have the property.
func (p *Properties) refuse(name, format string, args ...any) error {
	if !p.Has(name) {
		return fmt.Errorf("%s: %s: %s", p.Path, name, fmt.Sprintf(format, args...))
	}
	p.set(name, Refused, fmt.Sprintf(format, args...))
	return p.Err()
}

// Outcomes returns the status of each property, in the order of the entries.
func (p *Properties) Outcomes() (list []Outcome) {
	for _, l := range p.lines {
		if l.Status != "" {
			list = append(list, l.Outcome)
		}
	}
	return list
}

// maxListed bounds the refusals in an error, for a file that is no properties file at all.
const maxListed = 10

// Err lists the refused properties. It returns nil if there are none.
func (p *Properties) Err() error {
	var list []string
	for _, l := range p.lines {
		if l.Status == Refused && len(list) < maxListed {
			list = append(list, fmt.Sprintf("%s: %s: %s", p.Place(l.Line), cmp.Or(l.Name, "this line"), l.Reason))
		}
	}
	if list == nil {
		return nil
	}
	return errors.New(strings.Join(list, "\n"))
}

// Unused names the properties without effect in one line. It returns "" if there are none.
func (p *Properties) Unused() string {
	var names []string
	for _, l := range p.lines {
		if name := cmp.Or(l.Name, fmt.Sprint("line ", l.Line)); l.Status == NoEffect && !slices.Contains(names, name) {
			names = append(names, name)
		} else if l.without != "" {
			names = append(names, l.without+" in "+name)
		}
	}
	if names == nil {
		return ""
	}
	return fmt.Sprintf("%s: no effect on this command: %s", p.Path, strings.Join(names, ", "))
}

// Brokers returns the bootstrap servers: those given, which override the file, or else the file's.
func (p *Properties) Brokers(given []string) []string {
	list := strings.Join(strings.Fields(p.Take("bootstrap.servers")), "")
	if len(given) == 0 {
		if list != "" {
			return strings.Split(list, ",")
		}
	} else if list != strings.Join(given, ",") {
		p.Ignore("the command names other brokers", "bootstrap.servers")
	}
	return given
}

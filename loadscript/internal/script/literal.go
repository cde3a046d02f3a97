package script

import (
	"fmt"
	"regexp"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Some text is sent as it is although the script probably meant something else. It may be intended, so it gets a note.
var (
	fileName    = regexp.MustCompile(`(?i)^[\w./-]+\.(json|ndjson|jsonl|xml|csv|tsv|txt|ya?ml|avro|bin|tmpl|tpl)(\.gz)?$`)
	placeholder = regexp.MustCompile(`\{\{ *[A-Za-z_$][\w.]* *\}\}`)
)

// noteFileName notes a string argument that looks like the name of a file. The name replaces the verb in advice.
func (c *call) noteFileName(param, advice string) {
	if text, ok := c.given[c.table.index(param)].(starlark.String); ok && fileName.MatchString(string(text)) {
		c.s.note(c.argPos(param, -1), fmt.Sprintf("%s is sent as this text: "+advice, text, text))
	}
}

// notePlaceholders notes a file whose first records look like templates.
func (c *call) notePlaceholders(name string, v plan.Value) {
	const records = 10
	for _, record := range v.Pool[:min(len(v.Pool), records)] {
		if found := placeholder.Find(record); found != nil {
			c.s.note(c.pos, fmt.Sprintf("%s: %s is sent as it is: to replace placeholders, write gen.template(file = %[1]q)", name, found))
			return
		}
	}
}

package config

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/internal/properties"
)

// readProperties parses a file in the format of java.util.Properties.
func readProperties(path string, b []byte) (entries []entry, problems []string) {
	for _, e := range properties.Parse(b) {
		source := fmt.Sprintf("%s:%d", path, e.Line)
		switch {
		case !isKey(e.Key):
			problems = append(problems, source+": not a setting; to continue a value on the next line, end its line with a \\")
		case e.Bare:
			problems = append(problems, fmt.Sprintf("%s: %s has no value: it must be key=value", source, e.Key))
		default:
			entries = append(entries, entry{e.Key, e.Value, source})
		}
	}
	return entries, problems
}

// isKey reports whether a word looks like a key, and is therefore safe to print. Anything else may be part of a
// multi-line secret, such as a PEM key.
func isKey(word string) bool {
	return Find(word) != nil || ignoreReason(word) != "" || strings.Contains(word, ".") && len(word) < 100 || nearest(Defs, word) != ""
}

package config

import (
	"fmt"

	"github.com/streambus/streambus/internal/text"
)

// didYouMean returns a hint for an unknown broker key: a similar key, or where to find the list.
func didYouMean(key string) string {
	if near := nearest(Defs, key); near != "" {
		return near
	}
	return `; "streambus config docs" lists all keys`
}

// nearest returns a hint that names the table's most similar key, or "".
func nearest(table []Def, key string) string {
	names := make([]string, len(table))
	for i := range table {
		names[i] = table[i].Name
	}
	best := Nearest(names, key)
	if best == "" {
		return ""
	}
	return fmt.Sprintf("; did you mean %q?", best)
}

// Nearest returns the name that key is probably a misspelling of, or "".
func Nearest(names []string, key string) string {
	best, at := "", len(key)/3+2
	for _, name := range names {
		if len(name)-len(key) >= at || len(key)-len(name) >= at {
			continue // the length difference bounds the distance, and key may be huge
		}
		if d := text.Distance(key, name); d < at {
			best, at = name, d
		}
	}
	return best
}

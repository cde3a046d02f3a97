package config

import (
	"fmt"

	"github.com/streambus/streambus/internal/text"
)

// didYouMean names the key nearest to a wrong one, where one is near enough to be meant.
func didYouMean(key string) string {
	if near := nearest(Defs, key); near != "" {
		return near
	}
	return `; "streambus config docs" lists all keys`
}

// nearest is didYouMean for any table; "" where none is near.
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

// Nearest is the name that a wrong one was meant to be; "" where none is near enough.
func Nearest(names []string, key string) string {
	best, at := "", len(key)/3+2
	for _, name := range names {
		if len(name)-len(key) >= at || len(key)-len(name) >= at {
			continue // it takes at least so many letters; a file may hold anything
		}
		if d := text.Distance(key, name); d < at {
			best, at = name, d
		}
	}
	return best
}

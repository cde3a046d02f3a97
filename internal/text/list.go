package text

import (
	"fmt"
	"strings"
)

// Abridge joins the first few items, and counts the others: "a, b and 3 more".
func Abridge(items []string, named int, separator string) string {
	list := strings.Join(items[:min(len(items), named)], separator)
	if len(items) > named {
		list += fmt.Sprintf(" and %d more", len(items)-named)
	}
	return list
}

package text

import (
	"fmt"
	"strings"
)

// Abridge joins the first few items, and counts the others: "a, b and 3 more", or with another separator "a; b; and 3 more".
func Abridge(items []string, named int, separator string) string {
	list := strings.Join(items[:min(len(items), named)], separator)
	if len(items) <= named {
		return list
	}
	if separator == ", " {
		separator = " "
	}
	return fmt.Sprintf("%s%sand %d more", list, separator, len(items)-named)
}

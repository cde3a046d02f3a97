package output

import "regexp"

// quantity matches a number with its unit or noun, as in "23.6 ms" and ", 0 lost".
var quantity = regexp.MustCompile(`(\d) ([nµm]?s\b|[KMGT]iB|%)|(, [\d,]+) `)

// joinQuantities replaces the space within each quantity, so that no line breaks there.
func joinQuantities(text, space string) string {
	return quantity.ReplaceAllString(text, "${1}${3}"+space+"${2}")
}

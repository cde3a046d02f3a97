package partition

import "unicode/utf16"

// ForKey maps a group ID or transactional ID to one of the n partitions of its internal topic, as Kafka does: the
// absolute value of Java's String.hashCode, modulo n.
func ForKey(key string, n int) int {
	var h int32
	for _, r := range key {
		if utf16.RuneLen(r) == 2 {
			high, low := utf16.EncodeRune(r)
			h, r = 31*h+high, low
		}
		h = 31*h + r
	}
	if h == -1<<31 {
		return 0 // Kafka's Utils.abs
	}
	return int(max(h, -h)) % n
}

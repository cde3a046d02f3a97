package txn

// A series is the transactional IDs that differ only in their hexadecimal digits, as those do that an application derives from
// a counter or a UUID. Only a long series shows that its old IDs are abandoned. A closed connection does not, because clients
// and brokers close idle ones after minutes.
//
// Series are hashed, so that counting them takes constant memory, and IDs without any pattern still form long ones.
type series uint16

const numSeries = 1021

func seriesOf(id string) series {
	var hash uint32
	for _, c := range []byte(id) {
		if digit, letter := c-'0', (c|0x20)-'a'; digit > 9 && letter > 5 {
			hash = hash*31 + uint32(c)
		}
	}
	return series(hash % numSeries)
}

// seriesBytes has a number of bytes for each series.
type seriesBytes [numSeries]int64

// countSeries adds the Coordinator's idle IDs to the totals.
func (c *Coordinator) countSeries(totals *seriesBytes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, d := range c.idle {
		totals[d.series] += bytesOfID(id)
	}
}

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

// numLengths is how many lengths of IDs are told apart.
const numLengths = 256

// seriesBytes has a number of bytes for each series, and for each length of ID. The length tells a fixed ID from a long series
// with the same hash, and from random IDs, which have every hash.
type seriesBytes struct {
	byHash   [numSeries]int64
	byLength [numLengths]int64
}

// newSeriesBytes returns totals that all begin at the same number.
func newSeriesBytes(each int64) (b seriesBytes) {
	for s := range b.byHash {
		b.byHash[s] = each
	}
	for n := range b.byLength {
		b.byLength[n] = each
	}
	return b
}

func (b *seriesBytes) add(d namedIdleID, bytes int64) {
	b.byHash[d.series] += bytes
	b.byLength[len(d.id)%numLengths] += bytes
}

// of returns the smaller of the two totals that an ID belongs to.
func (b *seriesBytes) of(d namedIdleID) int64 {
	return min(b.byHash[d.series], b.byLength[len(d.id)%numLengths])
}

// countSeries adds the Coordinator's idle IDs to the totals.
func (c *Coordinator) countSeries(totals *seriesBytes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, d := range c.idle {
		totals.add(namedIdleID{id, d}, bytesOfID(id))
	}
}

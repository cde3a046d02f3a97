package prim

// Decoding may allocate BudgetFactor bytes per input byte, plus BudgetFloor to cover small messages. Decoded forms are
// larger than encoded ones (a 3-byte element may become a 40-byte struct), but real traffic stays below a factor of 5.
const (
	BudgetFactor = 8
	BudgetFloor  = 64 << 10

	// reserve is the part of the floor set aside for the message struct and one error message.
	reserve = 4 << 10

	stringHeaderBytes = 16
)

// Budget returns the number of bytes that a Reader over n bytes may allocate.
func Budget(n int) int { return BudgetFactor*n + BudgetFloor - reserve }

// Charge deducts n bytes, rounded up as the Go allocator would, from the budget. Call it before allocating. If it
// returns false, the Reader has failed and the caller must not allocate. n must not be negative.
func (r *Reader) Charge(n int) bool {
	if r.Failed() {
		return false
	}
	c := rounded(n)
	if c > r.budget {
		r.fail(ErrBudget, "%d bytes wanted, %d left", n, r.budget)
		return false
	}
	r.budget -= c
	r.charged += c
	return true
}

// Charged returns the total charged so far.
func (r *Reader) Charged() int { return r.charged }

// rounded returns an upper bound on the memory that Go's allocator uses for n bytes. Small objects round up to a
// multiple of 16, those up to 32 KiB to a size class less than a fifth larger, and the rest to whole pages. Objects
// with pointers above 512 bytes have an 8-byte header. TestRounded checks this against the allocator.
func rounded(n int) int {
	switch {
	case n <= 128:
		return (n + 15) &^ 15
	case n <= 32<<10:
		return n + 8 + n/5
	default:
		return (n + 8 + page - 1) &^ (page - 1)
	}
}

const page = 8 << 10

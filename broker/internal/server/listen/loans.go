package listen

import "slices"

// loans are the spans whose pages a socket may still refer to. Their lenders count that memory until it is returned, so
// a client that stops reading keeps its loans, and other clients get copies once the lenders have reached their limits.
type loans struct {
	open   []loan // in the order of sending
	bytes  int    // the sum of the open loans
	resets bool   // closing the socket discards its queue
}

type loan struct {
	bytes int
	end   func()
}

// lend reports whether the pages of a span may be handed to the socket.
func (s *sender) lend(sp Span) bool {
	l, ok := sp.(Lender)
	if !ok || sp.Size() < spliceFrom {
		return false
	}
	end := l.Loan()
	if end == nil {
		return false
	}

	// The loans end with the connection. After an orderly close, the kernel could keep the pages in its queue for minutes.
	s.resetOnClose(true)
	s.loans.open = append(s.loans.open, loan{sp.Size(), end})
	s.loans.bytes += sp.Size()
	return true
}

// endAckedLoans ends the loans whose bytes the client has acknowledged. It runs before the next response, and not sooner.
// A client on this machine acknowledges pages while its own socket still refers to them, but it reads them before its
// next request.
func (s *sender) endAckedLoans() {
	if len(s.loans.open) == 0 {
		return
	}
	if queued, ok := s.queuedBytes(); ok {
		s.loans.endAllBut(queued)
	}
}

// endAllBut ends the loans that cannot be among the last bytes that were sent.
func (l *loans) endAllBut(last int) {
	// The ended loans are removed even after a panic, so that none is ended twice (L4).
	n := 0
	defer func() { l.open = slices.Delete(l.open, 0, n) }()
	for n < len(l.open) && l.bytes-l.open[n].bytes >= last {
		acked := l.open[n]
		n++
		l.bytes -= acked.bytes
		acked.end()
	}
}

// allowOrderlyClose lets the socket send its queue after it is closed, unless that holds lent pages.
func (s *sender) allowOrderlyClose() {
	s.endAckedLoans()
	if len(s.loans.open) == 0 {
		s.resetOnClose(false)
	}
}

func (s *sender) resetOnClose(on bool) {
	tcp, ok := s.conn.(interface{ SetLinger(seconds int) error })
	if !ok || s.loans.resets == on {
		return
	}
	s.loans.resets = on

	seconds := -1
	if on {
		seconds = 0
	}
	_ = tcp.SetLinger(seconds) // This fails only if the socket is closed already.
}

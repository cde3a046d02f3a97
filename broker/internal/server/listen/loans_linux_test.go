//go:build !portable

package listen

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// countedSpan counts its open loans.
type countedSpan struct {
	lentSpan
	open *int
}

func (s countedSpan) Loan() func() {
	*s.open++
	return func() { *s.open-- }
}

// unreadLoan sends a lent span, which the socket accepts and the client's receive buffer does not.
func unreadLoan(t *testing.T, open *int) (s *sender, here io.Closer, there io.Reader, size int) {
	t.Helper()
	s, socket, client := senderPair(t, time.Minute)
	if err := client.(interface{ SetReadBuffer(int) error }).SetReadBuffer(16 << 10); err != nil {
		t.Fatal(err)
	}
	for size = 0; ; { // the client has announced a larger window already
		if err := s.span(countedSpan{lentSpan{make([]byte, spliceFrom)}, open}); err != nil {
			t.Fatal(err)
		}
		size += spliceFrom
		if n, _ := s.queuedBytes(); n >= spliceFrom {
			return s, socket, client, size
		}
	}
}

func TestLoanLastsUntilTheClientHasRead(t *testing.T) {
	open := 0
	s, here, there, size := unreadLoan(t, &open)
	s.endAckedLoans()
	if open == 0 {
		t.Fatal("a loan has ended while the socket has its pages")
	}
	if _, err := io.CopyN(io.Discard, there, int64(size)); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the next response ends the loans", func() bool { return s.send(new(Out)) == nil && open == 0 })
	s.allowOrderlyClose()
	_ = here.Close()
	if _, err := io.Copy(io.Discard, there); err != nil {
		t.Errorf("the close is not orderly: %v", err)
	}
}

func TestClosedSocketKeepsNoLentPages(t *testing.T) {
	s, here, there, size := unreadLoan(t, new(int))
	s.allowOrderlyClose()
	_ = here.Close()
	if n, err := io.Copy(io.Discard, there); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the closed socket has sent %d of %d bytes: %v", n, size, err)
	}
}

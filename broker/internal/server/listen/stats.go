package listen

// Stats holds counters since Serve, and current gauges.
type Stats struct {
	Conns, MaxConns            int
	Accepted, Refused, Panics  int64
	ReceivedBytes              int64 // of whole requests, with their size prefixes
	CopiedBytes, SendfileBytes int64 // sent
	BudgetUsed, BudgetBytes    int64 // memory for in-flight requests
	BudgetWaiting              int   // connections waiting for memory
	SocketUsed, SocketBytes    int64 // the kernel's buffers
	Handshakes                 []Handshakes
}

// Handshakes counts the TLS handshakes of one listener.
type Handshakes struct {
	Listener     string
	Done, Failed int64
}

// Stats is safe for concurrent use.
func (s *Server) Stats() Stats {
	out := Stats{
		Conns: s.Conns(), MaxConns: s.limits.Load().Conns,
		Accepted: s.Accepted.Load(), Refused: s.Refused.Load(), Panics: s.Panics.Load(),
		ReceivedBytes: s.Received.Load(), CopiedBytes: s.Sent.CopiedBytes.Load(), SendfileBytes: s.Sent.SendfileBytes.Load(),
	}
	out.SocketUsed, out.SocketBytes = s.socketBytes.Load(), s.o.SocketBytes
	u := s.budget.usage()
	out.BudgetUsed, out.BudgetBytes, out.BudgetWaiting = u.Used, u.Size, u.Waiting
	for _, d := range s.listeners {
		out.MaxConns -= d.Reserve
		if d.TLS != nil {
			out.Handshakes = append(out.Handshakes, Handshakes{d.Name, d.handshakes.Load(), d.failedHandshakes.Load()})
		}
	}
	return out
}

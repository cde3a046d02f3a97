package listen

import "net"

// Pipe returns the client's end of an in-process connection, which is served like one that the named listener accepted.
// It counts against max.connections, and is closed at once if that is reached.
func (s *Server) Pipe(listener string, newSession func(Peer) Session) net.Conn {
	client, server := net.Pipe()
	s.Accepted.Add(1)
	s.admit(&acceptor{Listener: Listener{Name: listener, NewSession: newSession}}, server)
	return client
}

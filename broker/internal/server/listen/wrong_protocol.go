package listen

import (
	"fmt"
	"time"
)

// errHTTP marks an HTTP request sent to a Kafka listener.
var errHTTP = fmt.Errorf("%w: received an HTTP request", errSizePrefix)

// wrongProtocol recognises other protocols by their first four bytes, and returns nil if it knows none. People point
// browsers, health checks, TLS clients and load balancers at this port, and "size 1195725856" would tell them nothing.
// protocol is the listener's security.protocol.
func wrongProtocol(prefix [4]byte, protocol string) error {
	if prefix[0] == 0x16 && prefix[1] == 3 {
		return fmt.Errorf("%w: the client uses TLS on a plaintext listener; set security.protocol=%s on the client", errSizePrefix, protocol)
	}
	switch string(prefix[:]) {
	case "GET ", "POST", "PUT ", "HEAD", "OPTI", "DELE", "PATC", "CONN", "TRAC", "PRI ":
		return fmt.Errorf("%w; this port serves the Kafka protocol, and http.listeners serves health and metrics", errHTTP)
	case "PROX", "\r\n\r\n":
		return fmt.Errorf("%w: received a PROXY protocol header, which is not supported; disable it on the load balancer", errSizePrefix)
	case "SSH-":
		return fmt.Errorf("%w: received an SSH handshake", errSizePrefix)
	}
	return nil
}

const httpRefusal = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n" +
	"This port serves the Kafka protocol, not HTTP. Health and metrics are served at the broker's http.listeners.\n"

// refuseHTTP sends an HTTP error that explains the port. No response may be in progress.
func (c *conn) refuseHTTP() {
	c.closing = true
	_ = c.nc.SetWriteDeadline(time.Now().Add(lingerTime)) // best effort
	_, _ = c.stream.Write([]byte(httpRefusal))
}

package listen

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// handshakeTimeout limits the TLS handshake.
const handshakeTimeout = 10 * time.Second

// handshake switches the connection to TLS.
func (c *conn) handshake() (*tls.ConnectionState, error) {
	socket, err := newTLSSocket(c.nc)
	if err != nil {
		return nil, err
	}
	c.tlsSocket = socket
	t := tls.Server(c.tlsSocket, c.listener.TLS())

	c.deadline(handshakeTimeout)
	_ = c.nc.SetWriteDeadline(time.Now().Add(handshakeTimeout)) // An error shows at the next write.
	begin := c.tlsSocket.reading.now()
	if err := t.Handshake(); err != nil {
		c.listener.failedHandshakes.Add(1)
		// An immediate close could reset the connection before the client has received the alert.
		c.linger()
		return nil, c.explainHandshake(err)
	}
	c.work.Add(c.tlsSocket.reading.now() - begin)

	c.tlsSocket.stopWaiting()
	_ = c.nc.SetWriteDeadline(time.Time{})
	c.listener.handshakes.Add(1)
	c.stream = t
	state := t.ConnectionState()
	c.secured.Store(&state)
	return &state, nil
}

// tlsHandshakeByte is the first byte of a TLS connection. A Kafka request starts with the high byte of its size, which
// is far lower within the usual limits.
const tlsHandshakeByte = 22

// peekTLS reports whether the client starts a TLS handshake, without consuming input.
func (c *conn) peekTLS() (bool, error) {
	socket, ok := c.nc.(syscall.Conn)
	if !ok {
		return false, nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false, fmt.Errorf("socket: %w", err)
	}

	c.deadline(handshakeTimeout)
	var first [1]byte
	var n int
	var peeked error
	err = raw.Read(func(fd uintptr) bool {
		for {
			n, _, peeked = unix.Recvfrom(int(fd), first[:], unix.MSG_PEEK)
			if !errors.Is(peeked, unix.EINTR) {
				return !errors.Is(peeked, unix.EAGAIN)
			}
		}
	})
	err = errors.Join(err, peeked)
	if err == nil && n == 0 {
		err = io.EOF
	}
	return first[0] == tlsHandshakeByte, err
}

// explainHandshake adds advice to a handshake error, since the client sees only its TLS library's message.
func (c *conn) explainHandshake(err error) error {
	var header tls.RecordHeaderError
	var untrusted *tls.CertificateVerificationError
	switch {
	case errors.As(err, &header):
		if other := wrongProtocol([4]byte(header.RecordHeader[:4]), c.listener.Protocol); other != nil {
			return other
		}
		return fmt.Errorf("the client uses plaintext on a TLS listener; set security.protocol=%s on the client", c.listener.Protocol)
	case errors.As(err, &untrusted):
		of, by := "", ""
		if len(untrusted.UnverifiedCertificates) > 0 {
			leaf := untrusted.UnverifiedCertificates[0]
			of, by = leaf.Subject.String(), leaf.Issuer.String()
		}
		return fmt.Errorf("the client certificate (%q, issued by %q) is not trusted (trusted issuers: %s): %w", of, by,
			c.listener.trusted(), untrusted.Err)
	case strings.HasSuffix(err.Error(), "client didn't provide a certificate"):
		return fmt.Errorf("the client sent no certificate, but ssl.client.auth=required (trusted issuers: %s)", c.listener.trusted())
	case (errors.Is(err, io.EOF) || isReset(err)) && c.tlsSocket.received:
		return c.listener.silentClose()
	case errors.Is(err, io.EOF), isReset(err):
		return err
	}

	// The client may have sent an alert. crypto/tls does not export the type of such errors, so their text is matched.
	if alert, ok := c.tlsSocket.lastAlert(); ok {
		err = fmt.Errorf("remote error: %w", alert)
	}
	for alert, advice := range alerts {
		if text := err.Error(); strings.HasPrefix(text, "remote error:") && strings.HasSuffix(text, alert) {
			return fmt.Errorf("TLS handshake: %w: %s", err, advice)
		}
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

func (d *acceptor) trusted() string {
	if d.TrustedIssuers == nil {
		return "none"
	}
	return strings.Join(d.TrustedIssuers(), " or ")
}

// alerts maps the TLS alerts with which clients reject the broker's certificate to advice. Most alerts do not
// distinguish an untrusted issuer from a wrong host name.
var alerts = map[string]string{
	"unknown certificate authority": "the client does not trust the issuer of this broker's certificate; give it the CA's certificate",
	"bad certificate":               certRejected,
	"certificate unknown":           certRejected,
	"unknown certificate":           certRejected,
	"expired certificate":           "the client considers this broker's certificate expired; check both clocks and `streambus tls show`",
}

const certRejected = "the client rejected this broker's certificate; give it the CA's certificate, and connect with a host name that the certificate lists"

// silentCloseInterval limits how often errSilentClose is logged, since health checks cause it too.
const silentCloseInterval = 10 * time.Minute

// errSilentClose describes clients such as Node.js, which verify the certificate after the handshake and send no alert.
var errSilentClose = errors.New("the client disconnected after receiving the certificate; unless it is a health check, " +
	certRejected)

// silentClose returns errSilentClose if it is due to be logged, and io.EOF otherwise.
func (d *acceptor) silentClose() error {
	if d.SendsAlerts {
		return io.EOF
	}
	now, last := time.Now().UnixNano(), d.lastSilentClose.Load()
	if (last != 0 && now-last < int64(silentCloseInterval)) || !d.lastSilentClose.CompareAndSwap(last, now) {
		return io.EOF
	}
	return errSilentClose
}

package listen

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// selfSigned returns a certificate for 127.0.0.1 and a client configuration that trusts it.
func selfSigned(t *testing.T) (tls.Certificate, *tls.Config) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	of := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA:        true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, of, of, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, &tls.Config{RootCAs: trusted}
}

// serveTLS runs a server with one TLS listener.
func serveTLS(t *testing.T, f *fake, change func(*tls.Config)) (*Server, *tls.Config, *safeLog, chan Peer) {
	t.Helper()
	cert, trusting := selfSigned(t)
	of := &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
	if change != nil {
		change(of)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	log, peers := &safeLog{}, make(chan Peer, 10)
	s := Serve([]Listener{{Socket: ln, Name: "SSL", Protocol: "SSL", TLS: func() *tls.Config { return of }, NewSession: func(p Peer) Session {
		peers <- p
		return f
	}}}, Options{Logger: slog.New(slog.NewTextHandler(log, nil))})
	t.Cleanup(func() {
		_ = s.Shutdown(t.Context())
		if n := openSpans.Load(); n != 0 {
			t.Errorf("%d spans were never released", n)
		}
	})
	return s, trusting, log, peers
}

func dialTLS(t *testing.T, s *Server, o *tls.Config) (*client, error) {
	t.Helper()
	c := connect(t, s)
	secured := tls.Client(c.Conn, func() *tls.Config { o := o.Clone(); o.ServerName = "127.0.0.1"; return o }())
	return &client{secured, t}, secured.Handshake()
}

// Responses larger than a chunk, with file spans, arrive intact under TLS 1.2 and 1.3.
func TestTLSSendsInChunks(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		f := newFake(t)
		f.file = filepath.Join(t.TempDir(), "f")
		text := strings.Repeat("0123456789abcdef", 100<<10/16*10)
		if err := os.WriteFile(f.file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s, trusting, log, peers := serveTLS(t, f, nil)
		trusting.MaxVersion = version
		c, err := dialTLS(t, s, trusting)
		if err != nil {
			t.Fatalf("%v\n%s", err, log)
		}
		if p := <-peers; p.TLS == nil || p.TLS.Version != version || p.Listener != "SSL" {
			t.Errorf("peer: %+v", p)
		}
		for _, size := range []int{10, chunkBytes - 6, chunkBytes - 5, chunkBytes, 7*chunkBytes + 1} {
			c.send(fmt.Sprintf("span %d 5 %d", size, size))
			if got, want := c.recv(), "<"+text[:size]+"|"+text[:5]+"|"+text[:size]+"|>"; got != want {
				t.Fatalf("TLS %x: the %d bytes expected differ from the %d received", version, len(want), len(got))
			}
		}
		if n := s.Sent.SendfileBytes.Load(); n != 0 {
			t.Errorf("%d bytes bypassed TLS through sendfile", n)
		}
		_ = s.Drain()
		c.wantClosed() // with close_notify, or the read would fail
	}
}

// likeOpenSSL rejects a certificate with an unencrypted alert.
type likeOpenSSL struct{ net.Conn }

func (c likeOpenSSL) Write(b []byte) (int, error) {
	const changeCipher, encrypted, unknownAuthority = 20, 23, 48
	switch at := len(b) - len(bytes.TrimPrefix(b, []byte{changeCipher, 3, 3, 0, 1, 1})); {
	case at < len(b) && b[at] == encrypted:
		_, err := c.Conn.Write(append(b[:at:at], 21, 3, 3, 0, 2, 2, unknownAuthority))
		return len(b), err
	}
	return c.Conn.Write(b)
}

// TLS libraries reject a certificate in different ways, and the log gives advice for each.
func TestCertificateRejectionsAreExplained(t *testing.T) {
	for name, c := range map[string]struct {
		reject func(nc net.Conn, trusting *tls.Config) error
		want   string
	}{
		"encrypted alert": {func(nc net.Conn, _ *tls.Config) error {
			return tls.Client(nc, &tls.Config{ServerName: "a"}).Handshake()
		}, "give it the CA's certificate"},
		"unencrypted alert": {func(nc net.Conn, _ *tls.Config) error {
			return tls.Client(likeOpenSSL{nc}, &tls.Config{ServerName: "a"}).Handshake()
		}, "does not trust the issuer of this broker's certificate"},
		"silent close after the handshake": {func(nc net.Conn, trusting *tls.Config) error {
			trusting.ServerName = "127.0.0.1"
			return tls.Client(nc, trusting).Handshake()
		}, "disconnected after receiving the certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			s, trusting, log, _ := serveTLS(t, newFake(t), nil)
			nc := connect(t, s)
			err := c.reject(nc.Conn, trusting)
			nc.Close()
			for s.Conns() > 0 { // the error is logged by then
				time.Sleep(time.Millisecond)
			}
			if !strings.Contains(log.String(), c.want) {
				t.Errorf("%v; the log lacks %q:\n%s", err, c.want, log)
			}
		})
	}
}

// A client that cannot connect retries forever, from a new port each time.
func TestRepeatedHandshakeErrorsAreRateLimited(t *testing.T) {
	s, _, log, _ := serveTLS(t, newFake(t), nil)
	const tries = 30
	for range tries {
		nc := connect(t, s)
		_ = tls.Client(nc.Conn, &tls.Config{ServerName: "a"}).Handshake()
		nc.Close()
		for s.Conns() > 0 {
			time.Sleep(time.Millisecond)
		}
	}
	// usually two, but the test may span minutes
	if lines := strings.Count(log.String(), "give it the CA's certificate"); lines == 0 || lines > tries/2 {
		t.Errorf("%d lines about %d tries:\n%s", lines, tries, log)
	}
}

// A broker that disconnects after the handshake has not rejected the certificate.
func TestSilentCloseOfBrokerIsNotReported(t *testing.T) {
	d := &acceptor{Listener: Listener{SendsAlerts: true}}
	if err := d.silentClose(); err != io.EOF {
		t.Error(err)
	}
	d.SendsAlerts = false
	if d.silentClose() != errSilentClose {
		t.Error("a client's silent close is not reported")
	}
}

package transport

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHandshakeWithAnotherCASaysWhatToDo(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	address := server.Listener.Addr().String()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	d := &Dialer{TLS: func() *tls.Config { return &tls.Config{RootCAs: x509.NewCertPool()} }}
	if _, err := d.handshake(t.Context(), c, address); err == nil || !strings.Contains(err.Error(), "new certificate files") {
		t.Error(err)
	}
}

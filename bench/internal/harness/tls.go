//go:build linux

package harness

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// overTLS is the prefix of the address of a TLS listener. Dial and NewClient understand it.
const overTLS = "tls://"

// Certificates is the directory of a CA and of one certificate, which all servers share. Its methods configure TLS on
// every listener, with mTLS between brokers. The zero value configures plaintext.
type Certificates string

// NewCertificates has a streambus program create the files under root.
func NewCertificates(program, root string) (Certificates, error) {
	c := Certificates(filepath.Join(root, "certificates"))
	out, err := exec.Command(program, "tls", "init", string(c)).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("tls init: %w: %s", err, out)
	}
	// Kafka wants the key and the certificate in one file.
	key, _ := os.ReadFile(c.file("server.key")) // a server reports a missing key or certificate
	chain, _ := os.ReadFile(c.file("server.pem"))
	return c, os.WriteFile(c.file("keystore.pem"), append(key, chain...), 0o600)
}

func (c Certificates) file(name string) string { return filepath.Join(string(c), name) }

// Settings returns the settings of a StreamBus or Kafka broker, which is alone or in a cluster. The listeners keep their
// names, even the one called PLAINTEXT.
func (c Certificates) Settings(cluster bool) []string {
	if c == "" {
		return nil
	}
	all := []string{"listener.security.protocol.map=PLAINTEXT:SSL,BROKERS:SSL,CONTROLLER:SSL",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + c.file("keystore.pem"),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + c.file("ca.pem")}
	if cluster {
		all = append(all, "listener.name.brokers.ssl.client.auth=required")
	}
	return all
}

// Addr returns the address that clients use for a listener.
func (c Certificates) Addr(listener string) string {
	if c == "" {
		return listener
	}
	return overTLS + listener
}

func (c Certificates) listen(addr string) (net.Listener, error) {
	if c == "" {
		return net.Listen("tcp", addr)
	}
	pair, err := tls.LoadX509KeyPair(c.file("server.pem"), c.file("server.key"))
	if err != nil {
		return nil, err
	}
	return tls.Listen("tcp", addr, &tls.Config{Certificates: []tls.Certificate{pair}})
}

// Secure adds TLS to a connection to addr or to another broker of its cluster, if addr asks for that. It does not verify
// the certificate.
func Secure(addr string, c net.Conn) net.Conn {
	if !strings.HasPrefix(addr, overTLS) {
		return c
	}
	return tls.Client(c, &tls.Config{InsecureSkipVerify: true})
}

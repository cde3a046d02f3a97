package harness

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/security/certs"
)

// NewCerts creates certificates as `streambus tls init` does, and a client configuration that trusts them.
func NewCerts(t *testing.T) (dir string, trusting *tls.Config) {
	t.Helper()
	dir = t.TempDir()
	if _, err := certs.Init(dir, nil, time.Now()); err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(dir, certs.CAFile))
	if err != nil {
		t.Fatal(err)
	}
	trusting = &tls.Config{RootCAs: x509.NewCertPool()}
	trusting.RootCAs.AppendCertsFromPEM(ca)
	return dir, trusting
}

// OverTLS returns the settings of a broker with a TLS listener.
func OverTLS(dir string) []string {
	return []string{"listeners=SSL://127.0.0.1:0", "tls.cert.file=" + filepath.Join(dir, certs.ServerFile),
		"tls.key.file=" + filepath.Join(dir, certs.ServerKeyFile)}
}

// StartMTLS starts a broker that requires client certificates, and returns a function that configures a client with a
// named one.
func StartMTLS(t *testing.T, set ...string) (b *Broker, dir string, as func(name string) *tls.Config) {
	t.Helper()
	dir, trusting := NewCerts(t)
	b = Start(t, MemDir(t), append(append(OverTLS(dir), "ssl.client.auth=required",
		"tls.ca.file="+filepath.Join(dir, certs.CAFile), "super.users=User:CN=admin"), set...)...)
	return b, dir, func(name string) *tls.Config {
		made, err := certs.Client(dir, name, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		c := trusting.Clone()
		c.Certificates = []tls.Certificate{LoadKeyPair(t, filepath.Join(dir, made[0]), filepath.Join(dir, made[1]))}
		return c
	}
}

// LoadKeyPair reads a certificate and its key from PEM files.
func LoadKeyPair(t *testing.T, cert, key string) tls.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Validity periods. Apple's systems accept at most 825 days for a server certificate.
const (
	caYears    = 10
	serverDays = 825
)

// The files that Init creates.
const (
	CAFile        = "ca.pem"
	CAKeyFile     = "ca.key"
	ServerFile    = "server.pem"
	ServerKeyFile = "server.key"
)

// Init creates a private CA and a server certificate for hosts and loopback, and returns the file names. It overwrites
// nothing.
func Init(dir string, hosts []string, now time.Time) ([]string, error) {
	files := []string{CAFile, CAKeyFile, ServerFile, ServerKeyFile}
	if err := absent(dir, files); err != nil {
		return nil, err
	}
	ca, err := newPair(&x509.Certificate{
		Subject: pkix.Name{CommonName: "StreamBus-CA-" + rand.Text()[:8]}, NotAfter: now.AddDate(caYears, 0, 0),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}, nil, now)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: append(slices.Clone(hosts), "localhost")[0]}, NotAfter: now.AddDate(0, 0, serverDays),
		// brokers are each other's clients
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if len(template.Subject.CommonName) > 64 { // X.509's limit, which some clients enforce
		template.Subject.CommonName = "streambus"
	}
	addHosts(template, append(slices.Clone(hosts), "localhost", "127.0.0.1", "::1"))
	server, err := newPair(template, ca, now)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return files, errors.Join(
		write(dir, CAFile, 0o644, ca.certificate()), write(dir, CAKeyFile, 0o600, ca.private),
		write(dir, ServerFile, 0o644, server.certificate(), ca.certificate()), write(dir, ServerKeyFile, 0o600, server.private))
}

// addHosts adds hosts to a template's subject alternative names.
func addHosts(template *x509.Certificate, hosts []string) {
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			if !slices.ContainsFunc(template.IPAddresses, ip.Equal) {
				template.IPAddresses = append(template.IPAddresses, ip)
			}
		} else if !slices.Contains(template.DNSNames, h) {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
}

// Client issues a client certificate signed by the CA in dir. It overwrites nothing. NAME.pem holds the key and the
// chain, as Java clients need; NAME.key holds the key alone for other clients.
func Client(dir, name string, now time.Time) ([]string, error) {
	files := []string{name + ".pem", name + ".key"}
	if name == "" || filepath.Base(name) != name || len(name) > 64 {
		return nil, fmt.Errorf("invalid client name %q: it must be a file name of at most 64 characters", name)
	}
	if err := absent(dir, files); err != nil {
		return nil, err
	}
	id, err := loadCA(dir, now)
	if err != nil {
		return nil, err
	}
	client, err := newPair(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: now.AddDate(0, 0, serverDays),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, id, now)
	if err != nil {
		return nil, err
	}
	return files, errors.Join(write(dir, files[0], 0o600, client.private, client.certificate(), id.certificate()),
		write(dir, files[1], 0o600, client.private))
}

func loadCA(dir string, now time.Time) (*pair, error) {
	id, err := Load(Files{Identity: []Source{{Path: filepath.Join(dir, CAFile)}, {Path: filepath.Join(dir, CAKeyFile)}}}, now)
	if err != nil {
		return nil, fmt.Errorf("%w; use the directory that `streambus tls init` created, with %s and %s in it", err, CAFile, CAKeyFile)
	}
	key, ok := id.Certificate.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("the key in %s was not created by `streambus tls init`", filepath.Join(dir, CAKeyFile))
	}
	return &pair{cert: id.Certificate.Leaf, key: key}, nil
}

func absent(dir string, files []string) error {
	for _, name := range files {
		switch _, err := os.Lstat(filepath.Join(dir, name)); {
		case err == nil:
			return fmt.Errorf("%s already exists and is not overwritten: choose another directory, or move the file away",
				filepath.Join(dir, name))
		case !errors.Is(err, fs.ErrNotExist):
			return err
		}
	}
	return nil
}

// pair is a certificate and its key.
type pair struct {
	cert    *x509.Certificate
	key     *ecdsa.PrivateKey
	private *pem.Block
}

func (p *pair) certificate() *pem.Block { return &pem.Block{Type: "CERTIFICATE", Bytes: p.cert.Raw} }

// newPair generates a key and a certificate signed by issuer, or self-signed if that is nil. Java clients accept
// neither Ed25519 nor a key encoding other than PKCS#8.
func newPair(template *x509.Certificate, issuer *pair, now time.Time) (*pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if issuer == nil {
		issuer = &pair{cert: template, key: key}
	}
	p := &pair{key: key}
	if p.cert, err = issuer.sign(template, key.Public(), now); err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	p.private = &pem.Block{Type: "PRIVATE KEY", Bytes: private}
	return p, err
}

// sign issues a certificate for a public key from a template. It ends no later than the CA, after which nobody could
// verify it.
func (p *pair) sign(template *x509.Certificate, key crypto.PublicKey, now time.Time) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	template.SerialNumber = serial
	template.NotBefore = now.Add(-time.Hour) // allow for clock skew
	if template.NotAfter.After(p.cert.NotAfter) {
		template.NotAfter = p.cert.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, template, p.cert, key, p.key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// Renew replaces the server certificate that Init created, keeping its key and hosts and adding the hosts in more. It
// changes one file atomically, so a running server never reads a partial update. It returns the expiry of
// the new certificate, and whether that is the CA's.
func Renew(dir string, more []string, now time.Time) (until time.Time, limitedByCA bool, err error) {
	ca, err := loadCA(dir, now)
	if err != nil {
		return until, false, err
	}
	path := filepath.Join(dir, ServerFile)
	all, err := Read(path, "")
	if err != nil {
		return until, false, err
	}
	old := all[0]
	template := &x509.Certificate{
		Subject: old.Subject, DNSNames: old.DNSNames, IPAddresses: old.IPAddresses, KeyUsage: old.KeyUsage,
		ExtKeyUsage: old.ExtKeyUsage, NotAfter: now.AddDate(0, 0, serverDays),
	}
	addHosts(template, more)
	next, err := ca.sign(template, old.PublicKey, now)
	if err != nil {
		return until, false, err
	}
	const tmp = ServerFile + ".new"
	// left by an interrupted renewal
	if err := os.Remove(filepath.Join(dir, tmp)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return until, false, err
	}
	if err := write(dir, tmp, 0o644, (&pair{cert: next}).certificate(), ca.certificate()); err != nil {
		return until, false, err
	}
	return next.NotAfter, next.NotAfter.Equal(ca.cert.NotAfter), os.Rename(filepath.Join(dir, tmp), path)
}

// write creates a PEM file, which must not exist yet.
func write(dir, name string, mode os.FileMode, blocks ...*pem.Block) error {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	for _, b := range blocks {
		err = errors.Join(err, pem.Encode(f, b))
	}
	return errors.Join(err, f.Close())
}

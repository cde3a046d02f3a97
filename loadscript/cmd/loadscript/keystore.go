package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"

	"github.com/spf13/pflag"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/streambus/streambus/internal/textfile"
)

// storeFlags name a PKCS#12 key store or trust store, as Java clients use them, and the file with its password.
type storeFlags struct{ path, passwordFile string }

func (f *storeFlags) add(flags *pflag.FlagSet, name, holds string) {
	flags.StringVar(&f.path, name, "", "PKCS#12 `file` with "+holds+" (implies --tls)")
	flags.StringVar(&f.passwordFile, name+"-password-file", "", "`file` whose first line is the password of --"+name)
}

// read returns the store and its password. flag is the store's flag, for messages.
func (f *storeFlags) read(flag string) (store []byte, password string, err error) {
	if f.path == "" {
		return nil, "", usagef("%s-password-file needs %[1]s", flag)
	}
	if store, err = os.ReadFile(f.path); err != nil {
		return nil, "", usagef("%s: %v", flag, err)
	}
	if bytes.HasPrefix(store, []byte{0xfe, 0xed, 0xfe, 0xed}) {
		return nil, "", usagef("%s %s: this is a JKS file; convert it: keytool -importkeystore -srckeystore %[2]s -destkeystore store.p12 -deststoretype pkcs12", flag, f.path)
	}
	if f.passwordFile == "" {
		return store, "", nil
	}
	if password, err = textfile.FirstLine(f.passwordFile); err != nil { // a store's password can be empty
		return nil, "", usagef("%s-password-file: %v", flag, err)
	}
	return store, password, nil
}

// explain turns a decoding error into a usage error. want says what the store must hold.
func (f *storeFlags) explain(flag, want string, err error) error {
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword) && f.passwordFile == "":
		return usagef("%s %s: the store is encrypted; pass %[1]s-password-file", flag, f.path)
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return usagef("%s %s: the password in %s is wrong", flag, f.path, f.passwordFile)
	}
	return usagef("%s %s: not a PKCS#12 file with %s: %v", flag, f.path, want, err)
}

// certificate loads the client's key and certificate chain from a key store.
func (f *storeFlags) certificate() (tls.Certificate, error) {
	const flag = "--tls-keystore"
	store, password, err := f.read(flag)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, leaf, chain, err := pkcs12.DecodeChain(store, password)
	if err != nil {
		return tls.Certificate{}, f.explain(flag, "one private key and its certificate", err)
	}
	c := tls.Certificate{PrivateKey: key, Leaf: leaf, Certificate: [][]byte{leaf.Raw}}
	for _, issuer := range chain {
		c.Certificate = append(c.Certificate, issuer.Raw)
	}
	return c, nil
}

// roots loads the trusted certificates from a trust store.
func (f *storeFlags) roots() (*x509.CertPool, error) {
	const flag = "--tls-truststore"
	store, password, err := f.read(flag)
	if err != nil {
		return nil, err
	}
	certs, err := pkcs12.DecodeTrustStore(store, password)
	if err == nil && len(certs) == 0 {
		err = errors.New("it is empty")
	}
	if err != nil {
		return nil, f.explain(flag, "only trusted certificates, as `keytool -importcert` writes it", err)
	}
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool, nil
}

// addStores loads the stores that the flags name into c.
func (f *securityFlags) addStores(c *tls.Config) (err error) {
	if f.truststore != (storeFlags{}) {
		if f.ca != "" {
			return usagef("--tls-truststore and --tls-ca (or STREAMBUS_TLS_CA) both name the trusted certificates: use one")
		}
		if c.RootCAs, err = f.truststore.roots(); err != nil {
			return err
		}
	}
	if f.keystore != (storeFlags{}) {
		if f.cert != "" {
			return usagef("--tls-keystore and --tls-cert (or STREAMBUS_TLS_CERT) both name the client certificate: use one")
		}
		pair, err := f.keystore.certificate()
		if err != nil {
			return err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return nil
}

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/streambus/streambus/wire/client"
)

func TestPKCS12Stores(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: []string{"broker"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	file := func(content []byte, err error) string {
		path := filepath.Join(t.TempDir(), "file")
		if err != nil || os.WriteFile(path, content, 0o600) != nil {
			t.Fatal("cannot write a test file", err)
		}
		return path
	}
	keys, trusted := file(pkcs12.Modern.Encode(key, cert, nil, "secret")),
		file(pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{cert}, "secret"))
	right, wrong := file([]byte("\ufeffsecret\r\n"), nil), file([]byte("other"), nil)

	flags := securityFlags{serverName: "broker", keystore: client.Store{Path: keys, PasswordFile: right}, truststore: client.Store{Path: trusted, PasswordFile: right}}
	s, err := flags.security([]string{"127.0.0.1:9093"}, &client.Properties{})
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	server := tls.Server(far, &tls.Config{Certificates: s.TLS.Certificates, ClientCAs: s.TLS.RootCAs,
		ClientAuth: tls.RequireAndVerifyClientCert})
	accepted := make(chan error, 1)
	go func() { accepted <- server.Handshake() }()
	if err := tls.Client(near, s.TLS).Handshake(); err != nil {
		t.Fatal(err)
	}
	if err := <-accepted; err != nil {
		t.Errorf("mutual TLS: %v", err)
	}

	for want, flags := range map[string]securityFlags{
		"pass --tls-keystore-password-file": {keystore: client.Store{Path: keys}},
		"cannot be decrypted":               {truststore: client.Store{Path: trusted, PasswordFile: wrong}},
		"needs a private key":               {keystore: client.Store{Path: trusted, PasswordFile: right}},
		"needs --tls-keystore":              {keystore: client.Store{PasswordFile: right}},
		"invalid JKS file":                  {keystore: client.Store{Path: file([]byte{0xfe, 0xed, 0xfe, 0xed}, nil)}},
	} {
		if _, err := flags.security([]string{"127.0.0.1:9093"}, &client.Properties{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/internal/properties"
)

// secure reads a file with the given lines as a program does. No secret may be in an error or an outcome; those of the
// tests end in -secret.
func secure(t *testing.T, flags Credentials, lines ...string) (p *Properties, s Security, err error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	if p, err = ReadProperties(path); err == nil {
		if s, err = p.Credentials(flags); err == nil {
			err = p.SecureTLS(&s)
		}
	}
	if shown := fmt.Sprint(err, p.Outcomes(), p.Unused()); strings.Contains(shown, "-secret") {
		t.Errorf("a secret is shown: %s", shown)
	}
	return p, s, err
}

const (
	plainLogin = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
	scramLogin = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "
	oauthLogin = "sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
	usePlain   = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
	useSCRAM   = "\ufeffsecurity.protocol : sasl_plaintext\nsasl.mechanisms SCRAM-SHA-256\n"
	useOAuth   = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n"
)

func TestPasswords(t *testing.T) {
	const alice = useSCRAM + scramLogin + `username="alice" password="a-secret";`
	for _, c := range []struct {
		file  string
		flags Credentials
		want  string
	}{
		{alice, Credentials{}, "SCRAM-SHA-256 alice a-secret"},
		{usePlain + plainLogin + "\\\r\n  username='$ConnectionString' \\\n  password = 'k=v;a-secret' ;", Credentials{},
			"PLAIN $ConnectionString k=v;a-secret"},
		{usePlain + plainLogin + `/* x */ username=alice password="\\"\\\\\\101 a-secret"; // y`, Credentials{}, `PLAIN alice "\A a-secret`},
		{useSCRAM + `sasl.username=CORP\alice` + "\nsasl.password=a-secret", Credentials{}, `SCRAM-SHA-256 CORP\alice a-secret`},
		{alice, Credentials{Mechanism: "plain"}, "PLAIN alice a-secret"},
		{alice, Credentials{Password: "b-secret"}, "SCRAM-SHA-256 alice b-secret"},
		{alice, Credentials{User: "bob", Password: "b-secret"}, "SCRAM-SHA-256 bob b-secret"},
		{useOAuth, Credentials{User: "bob", Password: "b-secret"}, "SCRAM-SHA-512 bob b-secret"},
		{scramLogin + `username="alice" password="a-secret";`, Credentials{}, "  "},
		// Java ignores these.
		{"security.protocol=SSL\nsasl.mechanism=GSSAPI\nssl.client.auth=required\nsasl.kerberos.kinit.cmd=kinit", Credentials{}, "  "},
		{usePlain + plainLogin + `debug=true username=alice password="a-secret";`, Credentials{}, "PLAIN alice a-secret"},
	} {
		if _, s, err := secure(t, c.flags, c.file); err != nil || s.Mechanism+" "+s.User+" "+s.Password != c.want {
			t.Errorf("%s: got %+v, %v; want %s", c.file, s, err, c.want)
		}
	}
}

func TestRefusals(t *testing.T) {
	const ssl = "security.protocol=SSL\n"
	for file, want := range map[string]string{
		"security.protocol=SASL_SSL":                          "sasl.mechanism: is required",
		"sasl.mechanism=DIGEST-MD5":                           ":1: sasl.mechanism: must be one of",
		"security.protocol=SASL_SSL\nsasl.mechanism=GSSAPI":   ":2: sasl.mechanism: Kerberos is not supported",
		"\nssl.trustore.location=a-secret":                    ":2: ssl.trustore.location: is not a supported security property",
		"acks=all a-secret\nlinger.ms=-1":                     ":2: linger.ms: must be a whole number",
		"bootstrap.servers=u:a-secret@host:1":                 "without credentials",
		"config.providers=file":                               "placeholders are not resolved",
		"enable.ssl.certificate.verification=false":           "must be true",
		"sasl.login.callback.handler.class=com.example.Vault": "whose behaviour is built in",
		usePlain: "needs username and password",
		usePlain + plainLogin + "\npassword=\"a-secret\";\nrest.a-secret":      `with a \ at the end of each continued line`,
		usePlain + plainLogin + `username="u" password="a-secret"`:             "with the semicolon",
		useSCRAM + scramLogin + `username=u password=a-secret tokenauth=true;`: "begin with tokenauth are not supported",
		"not a-secret file":                                       ":1: this line: is not a property",
		"acks=1\nsecurity_protocol=SSL":                           ":2: security_…: is not a property",
		"security.protocol=":                                      "security.protocol: must be one of",
		"enable.ssl.certificate.verification=0":                   "must be true",
		"sasl.oauthbearer.assertion.file=f":                       "JWT assertions are not supported",
		usePlain + oauthLogin + ";":                               "needs the login module PlainLoginModule",
		useOAuth + "sasl.oauthbearer.token.endpoint.url=a-secret": "needs the https:// URL",
		useOAuth + oauthLogin + `extension_auth="a-secret";`:      "a SASL extension needs",
		ssl + "ssl.enabled.protocols=TLSv1.1":                     "must include TLSv1.2",
		ssl + "ssl.truststore.location=testdata/none":             "testdata/none cannot be read",
		ssl + "ssl.truststore.location=testdata/truststore.p12":   "set ssl.truststore.password",
		ssl + "ssl.keystore.location=testdata/keystore.jks":       "set ssl.keystore.password",
		ssl + "ssl.key.location=testdata/alice.key":               "found a private key",

		ssl + "ssl.key.location=testdata/pbes1.key\nssl.key.password=a-secret":                    "cannot be decrypted",
		ssl + "ssl.truststore.location=testdata/truststore.jks\nssl.truststore.password=a-secret": "cannot be decrypted",
		ssl + "ssl.keystore.location=testdata/keystore.jks\nssl.keystore.password=store-secret":   "private key that cannot be decrypted",
	} {
		if _, _, err := secure(t, Credentials{}, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", file, err, want)
		}
	}
}

// What has no effect is reported, and what may be part of a secret only by its position.
func TestOmissionsAreReported(t *testing.T) {
	p, s, err := secure(t, Credentials{}, "security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", "[a-secret]", "batch.size=",
		plainLogin+`username=u password=ü a-secret=c;`, "ssl.ca.location=testdata/bundle.pem", "linger.ms=0.5")
	if linger := p.TakeInt("linger.ms"); err != nil || linger != 1 || p.Has("batch.size") {
		t.Fatal(linger, err)
	}
	for _, want := range []string{": line 3, batch.size, the options that PLAIN does not use (1) in sasl.jaas.config, a certificate that cannot be parsed",
		"as 1, the next whole number", "Java reads a UTF-8 file as Latin-1"} {
		if got := fmt.Sprint(p.Unused(), p.Outcomes(), s.CredentialsAdvice()); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func TestOutcomes(t *testing.T) {
	p, _, err := secure(t, Credentials{}, "bootstrap.servers=SASL_SSL://a:1, b", "request.required.acks=1", "acks=-1", "linger.ms=5",
		"ssl.key.password=a-secret", "basic.auth.user.info=a-secret", "my.own=a-secret")
	if brokers := p.Brokers(nil); err != nil || !slices.Equal(brokers, []string{"a:1", "b:9092"}) || p.Take("acks") != "all" {
		t.Fatal(brokers, err)
	}
	var got []string
	for _, o := range p.Outcomes() {
		got = append(got, fmt.Sprintf("%s=%s %s: %s", o.Name, o.Value, o.Status, o.Reason))
	}
	want := []string{
		"bootstrap.servers=a:1,b:9092 applied: ",
		"request.required.acks=1 no effect: line 3 overrides it",
		"acks=all applied: ",
		"linger.ms=5 no effect: this command does not use it",
		"ssl.key.password= no effect: security.protocol does not use TLS",
		"basic.auth.user.info= no effect: the --schema-registry flags configure the registry",
		"my.own= no effect: it is not a known property",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

// inline returns a PEM file as the value of a property, with continuation lines.
func inline(t *testing.T, name string) string {
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(strings.TrimSpace(string(b)), "\n", " \\\n  ")
}

// mutualTLS starts a server that requires a client certificate, and returns its port. Its own certificate has only the
// common name localhost. It sends the client's name.
func mutualTLS(t *testing.T) string {
	c, err := TLSFiles{CA: "testdata/ca.pem", Cert: "testdata/server.pem", Key: "testdata/server.key"}.Load()
	if err != nil {
		t.Fatal(err)
	}
	c.ClientCAs, c.ClientAuth = c.RootCAs, tls.RequireAndVerifyClientCert
	l, err := tls.Listen("tcp", "127.0.0.1:0", c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if c := conn.(*tls.Conn); c.Handshake() == nil {
				fmt.Fprintln(c, c.ConnectionState().PeerCertificates[0].Subject.CommonName)
			}
			conn.Close()
		}
	}()
	return strings.TrimPrefix(l.Addr().String(), "127.0.0.1")
}

func greet(s Security, address string) (name string, err error) {
	conn, err := s.DialTLS()(context.Background(), "tcp4", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_, err = fmt.Fscanln(conn, &name)
	return name, err
}

func TestStores(t *testing.T) {
	port := mutualTLS(t)
	const ca, cert = "ssl.ca.location=testdata/ca.pem", "ssl.certificate.location=testdata/alice.pem"
	const keyPassword = "ssl.key.password=key-secret"
	roots := t.TempDir()
	if ca, err := filepath.Abs("testdata/ca.pem"); err != nil || os.Symlink(ca, filepath.Join(roots, "0123abcd.1")) != nil {
		t.Fatal("cannot link to the CA", err)
	}
	for name, lines := range map[string][]string{
		"JKS": {"ssl.truststore.location=testdata/truststore.jks", "ssl.keystore.location=testdata/keystore.jks",
			"ssl.keystore.password=store-secret", keyPassword},
		"PKCS#12": {"ssl.truststore.location=testdata/truststore.p12", "ssl.truststore.password=store-secret",
			"ssl.keystore.type=pkcs12", "ssl.keystore.location=testdata/keystore.p12", "ssl.keystore.password=store-secret"},
		"one store": {"ssl.truststore.location=testdata/keystore.p12", "ssl.truststore.password=store-secret",
			"ssl.keystore.location=testdata/keystore.p12", "ssl.keystore.password=store-secret", "ssl.protocol=TLSv1.2"},
		"inline": {"ssl.truststore.certificates=" + inline(t, "ca.pem"), "ssl.keystore.key=" + inline(t, "pbes1.key"),
			"ssl.keystore.certificate.chain=" + inline(t, "alice.pem"), keyPassword},
		"directory":   {"ssl.ca.location=" + roots, cert, "ssl.key.pem=" + inline(t, "alice.key")},
		"AES":         {ca, cert, "ssl.key.location=testdata/aes.key", keyPassword},
		"triple DES":  {ca, cert, "ssl.key.location=testdata/des3.key", keyPassword},
		"traditional": {ca, cert, "ssl.key.location=testdata/traditional.key", keyPassword},
	} {
		p, s, err := secure(t, Credentials{}, append(lines, "security.protocol=SSL")...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if user, err := greet(s, "localhost"+port); user != "alice" || p.Unused() != "" {
			t.Errorf("%s: got %q, %v, %s", name, user, err, p.Unused())
		}
	}
}

// Without host name verification, the chain is still verified. A flag's CA replaces that of the file.
func TestHostNameVerification(t *testing.T) {
	address := "127.0.0.1" + mutualTLS(t)
	const keys = "security.protocol=SSL\nssl.certificate.location=testdata/alice.pem\nssl.key.location=testdata/alice.key"
	const ca, algorithm = "ssl.ca.location=testdata/ca.pem", "ssl.endpoint.identification.algorithm="
	for file, want := range map[string]string{
		ca:                              "127.0.0.1",
		ca + "\n" + algorithm:           "alice",
		ca + "\n" + algorithm + "none":  "alice",
		ca + "\n" + algorithm + "HTTPS": "127.0.0.1",
		"ssl.ca.location=testdata/alice.pem\n" + algorithm: "unknown authority",
	} {
		_, s, err := secure(t, Credentials{}, keys, file)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(greet(s, address)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", file, got, want)
		}
	}
	p, s := NewProperties("f", properties.Parse([]byte(keys+"\n"+ca+"\n"+algorithm))), Security{TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
	if err := p.SecureTLS(&s); err != nil {
		t.Fatal(err)
	}
	if _, err := greet(s, address); err == nil || !strings.HasSuffix(p.Unused(), ": ssl.ca.location") {
		t.Errorf("with the CA of a flag: %v, %s", err, p.Unused())
	}
}

func TestTableHasEachNameOnce(t *testing.T) {
	for i, d := range table {
		for _, name := range d.names {
			if lookup(name) != &table[i] {
				t.Errorf("%s is defined twice", name)
			}
		}
	}
}

// No value causes a panic, and the value of a secret property is never shown. The fuzzer chooses no path or URL, so the
// test reads no file.
func FuzzProperties(f *testing.F) {
	f.Add(`a.PlainLoginModule required username="u" password='\\1\\"' /* c */;`)
	f.Add("-----BEGIN PRIVATE KEY----- AAAA \\\n -----END PRIVATE KEY-----\nacks:1")
	f.Fuzz(func(t *testing.T, text string) {
		NewProperties("f", properties.Parse([]byte(text))).Outcomes()
		for _, name := range []string{"sasl.jaas.config", "sasl.password", "ssl.keystore.key", "ssl.key.password"} {
			for _, value := range []string{text, text + "a-secret", `m required password="a-secret` + text} {
				p := NewProperties("f", append(properties.Parse([]byte("security.protocol=SASL_SSL\nsasl.mechanism=PLAIN")),
					properties.Entry{Key: name, Value: value, Raw: value}))
				s, err := p.Credentials(Credentials{})
				if shown := fmt.Sprint(err, p.SecureTLS(&s), p.Outcomes()); strings.Contains(shown, "a-secret") {
					t.Errorf("%s=%q: %s", name, value, shown)
				}
			}
		}
	})
}

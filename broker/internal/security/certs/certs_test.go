package certs

import (
	"bytes"
	"crypto/tls"
	"encoding/asn1"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/keystore"
)

// from returns sources in testdata, which OpenSSL and keytool wrote (make.sh).
func from(names ...string) (out []Source) {
	for _, n := range names {
		out = append(out, Source{Path: filepath.Join("testdata", n)})
	}
	return out
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func written(t *testing.T, text string) []Source {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return []Source{{Path: path}}
}

var secret = Secrets{Store: "secret", Key: "secret"}

// Each common certificate format is accepted, or rejected with a fix.
func TestFileFormats(t *testing.T) {
	key, chain := read(t, "rsa.key"), read(t, "rsa.pem")+read(t, "chain.pem")
	joined := strings.ReplaceAll(strings.TrimSpace(key+chain), "\n", " ") // as Java properties files join lines
	for name, tc := range map[string]struct {
		files   Files
		refused string // part of the error; "" if accepted
		warned  string
	}{
		"key and chain apart":  {files: Files{Identity: from("rsa.pem", "chain.pem", "rsa.key")}},
		"key first":            {files: Files{Identity: written(t, key+chain)}},
		"chain in any order":   {files: Files{Identity: written(t, read(t, "chain.pem")+key+read(t, "rsa.pem"))}},
		"CRLF":                 {files: Files{Identity: written(t, strings.ReplaceAll(key+chain, "\n", "\r\n"))}},
		"byte-order mark":      {files: Files{Identity: written(t, "\xef\xbb\xbf"+key+chain)}},
		"no last newline":      {files: Files{Identity: written(t, strings.TrimSpace(key+chain))}},
		"Bag Attributes":       {files: Files{Identity: from("bag.pem")}},
		"text in the settings": {files: Files{Identity: []Source{{Text: key}, {Text: chain}}}},
		"the same on one line": {files: Files{Identity: []Source{{Text: joined}}}},
		"PKCS#8":               {files: Files{Identity: from("rsa.pem", "chain.pem", "pkcs8.key")}},
		"DER":                  {files: Files{Identity: from("cert.der", "chain.pem", "key.der")}},
		"encrypted":            {files: Files{Identity: from("rsa.pem", "chain.pem", "encrypted.key"), Secrets: secret}},
		"encrypted, SHA-512":   {files: Files{Identity: from("rsa.pem", "chain.pem", "encrypted-sha512.key"), Secrets: secret}},
		"PKCS#12":              {files: Files{Identity: from("openssl.p12"), Secrets: secret}},
		"legacy PKCS#12":       {files: Files{Identity: from("legacy.p12"), Secrets: secret}},
		"PKCS#12 called .jks":  {files: Files{Identity: from("keytool.jks"), Secrets: secret, Format: "JKS"}},
		"password in a file": {files: Files{Identity: from("rsa.pem", "chain.pem", "encrypted.key"),
			KeyFile: written(t, "secret\r\n")[0].Path}},
		"a stranger's too": {files: Files{Identity: from("rsa.pem", "chain.pem", "rsa.key", "other.pem")},
			warned: "CN=Stranger is not part of the chain"},
		"no password": {files: Files{Identity: from("rsa.pem", "encrypted.key")},
			refused: "encrypted.key has an encrypted private key: a password is required: set ssl.key.password.file"},
		"wrong password": {files: Files{Identity: from("rsa.pem", "encrypted.key"),
			Secrets: Secrets{Key: "hunter2"}}, refused: "cannot be decrypted with the given password"},
		"scrypt": {files: Files{Identity: from("rsa.pem", "scrypt.key"), Secrets: secret},
			refused: "openssl pkcs8 -topk8 -v2 aes-256-cbc -in testdata/scrypt.key"},
		"3DES": {files: Files{Identity: from("rsa.pem", "des3.key"), Secrets: secret},
			refused: "openssl pkcs8 -topk8 -v2 aes-256-cbc -in testdata/des3.key"},
		"OpenSSL's old encryption": {files: Files{Identity: from("rsa.pem", "old.key"), Secrets: secret},
			refused: "openssl pkcs8 -topk8 -in testdata/old.key"},
		"real JKS": {files: Files{Identity: from("real.jks"), Secrets: secret},
			refused: "keytool -importkeystore -srckeystore testdata/real.jks"},
		"JCEKS": {files: Files{Identity: from("real.jceks"), Secrets: secret},
			refused: "keytool -importkeystore -srckeystore testdata/real.jceks"},
		"PKCS#12, no password": {files: Files{Identity: from("openssl.p12")},
			refused: "is encrypted: a password is required: set ssl.key.password.file"},
		"PKCS#12, wrong password": {files: Files{Identity: from("openssl.p12"), Secrets: Secrets{Store: "hunter2"}},
			refused: "cannot be decrypted"},
		"no key": {files: Files{Identity: from("rsa.pem", "middle.pem")},
			refused: "holds 2 certificates, but no private key"},
		"a public key": {files: Files{Identity: from("public.key", "rsa.pem")},
			refused: "holds a certificate and a public key, but no private key"},
		"a request": {files: Files{Identity: from("rsa.csr.pem", "rsa.key")},
			refused: "holds a private key and a certificate request, but no certificate"},
		"another's key": {files: Files{Identity: from("rsa.pem", "ca.key")},
			refused: "does not match the certificate of CN=broker.example,O=Example,C=XX"},
		"two keys": {files: Files{Identity: from("rsa.pem", "rsa.key", "ca.pem", "ca.key")},
			refused: "2 private keys; keep only one"},
		"two keys in PKCS#12": {files: Files{Identity: from("two-keys.p12"), Secrets: secret}, refused: "-srcalias ALIAS"},
		"CR line endings":     {files: Files{Identity: written(t, strings.ReplaceAll(key+chain, "\n", "\r"))}},
		"concatenated marks":  {files: Files{Identity: written(t, "\ufeff"+key+"\ufeff"+chain)}},
		"wrong declared type": {files: Files{Identity: from("openssl.p12"), Secrets: secret, Format: "PEM"},
			refused: "openssl.p12 is PKCS12, but its type is configured as PEM"},
		"no such file": {files: Files{Identity: from("nowhere.pem")},
			refused: "testdata/nowhere.pem cannot be read: no such file"},
		"a directory":    {files: Files{Identity: from("../testdata")}, refused: "is a directory"},
		"an empty file":  {files: Files{Identity: written(t, "\n")}, refused: "is empty"},
		"something else": {files: Files{Identity: written(t, "hunter2")}, refused: "neither PEM"},
		"UTF-16":         {files: Files{Identity: written(t, "\xfe\xff\x00"+strings.Join(strings.Split(key+chain, ""), "\x00"))}},
		"not for this host": {files: Files{Identity: from("rsa.pem", "chain.pem", "rsa.key"),
			Hosts: []string{"broker.example", "10.0.0.1"}}, warned: "advertised host 10.0.0.1 is not"},
		"trust: PEM": {files: Files{Identity: from("rsa.pem", "rsa.key"), Trust: from("ca.pem")}},
		"trust: keytool's store": {files: Files{Identity: from("rsa.pem", "rsa.key"), Trust: from("truststore.jks"),
			TrustSecret: "secret"}},
		"trust: a key store": {files: Files{Identity: from("rsa.pem", "rsa.key"), Trust: from("openssl.p12"),
			TrustSecret: "secret"}},
		"trust: not marked for Java": {files: Files{Identity: from("rsa.pem", "rsa.key"), Trust: from("certs-only.p12"),
			TrustSecret: "secret"}, refused: "openssl pkcs12 -in testdata/certs-only.p12 -nokeys"},
		"trust: no password": {files: Files{Identity: from("rsa.pem", "rsa.key"), Trust: from("truststore.jks")},
			refused: "is encrypted: a password is required: ssl.truststore.password"},
		"trust: a key": {files: Files{Identity: from("rsa.pem", "rsa.key"), Trust: from("rsa.key")},
			refused: "holds a private key, but no certificate to trust"},
	} {
		t.Run(name, func(t *testing.T) {
			id, err := Load(tc.files, time.Now())
			switch {
			case err != nil && (tc.refused == "" || !strings.Contains(err.Error(), tc.refused)):
				t.Fatalf("%v; want %q", err, tc.refused)
			case err != nil && strings.Contains(err.Error(), "hunter2"):
				t.Fatalf("the password is quoted: %v", err)
			case err != nil:
				return
			case tc.refused != "":
				t.Fatalf("accepted; want %q", tc.refused)
			}
			if leaf := id.Certificate.Leaf; nameOf(leaf) != "CN=broker.example,O=Example,C=XX" {
				t.Errorf("the leaf is %s", nameOf(leaf))
			}
			if warned := strings.Join(id.Warnings, "\n"); !strings.Contains(warned, tc.warned) ||
				tc.warned == "" && strings.Contains(warned, "not part of the chain") {
				t.Errorf("warned of %q, want %q", warned, tc.warned)
			}
			if len(tc.files.Trust) > 0 && len(id.Trusted) == 0 {
				t.Error("no trusted CAs")
			}
			if len(tc.files.Trust) == 0 && len(id.Chain) != 3 {
				t.Errorf("a chain of %d, want leaf, middle and root", len(id.Chain))
			}
		})
	}
}

// A file cannot stall startup with a huge iteration count.
func TestIterationsAreBounded(t *testing.T) {
	b := []byte(read(t, "openssl.p12"))
	rounds := []byte{2, 2, 8, 0} // 2,048, the last thing in the file
	if !bytes.HasSuffix(b, rounds) {
		t.Fatalf("the file ends with %x", b[len(b)-4:])
	}
	copy(b[len(b)-4:], []byte{2, 2, 8, 1})
	if keystore.TooManyIterations(b) {
		t.Error("2,049 rounds are too many")
	}
	var p struct {
		Version int
		Safe    asn1.RawValue
		Mac     struct {
			Digest asn1.RawValue
			Salt   []byte
			Rounds int
		}
	}
	if _, err := asn1.Unmarshal(b, &p); err != nil {
		t.Fatal(err)
	}
	p.Mac.Rounds = 1 << 30
	b, err := asn1.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Load(Files{Identity: written(t, string(b)), Secrets: secret}, time.Now()); err == nil ||
		!strings.Contains(err.Error(), "iterations") {
		t.Errorf("a billion rounds: %v", err)
	}
}

// Expired and not yet valid certificates are rejected.
func TestValidityPeriod(t *testing.T) {
	files := Files{Identity: from("rsa.pem", "rsa.key")}
	if _, err := Load(files, time.Now().AddDate(200, 0, 0)); err == nil || !strings.Contains(err.Error(), "expired on") {
		t.Errorf("after expiry: %v", err)
	}
	if _, err := Load(files, time.Now().AddDate(-200, 0, 0)); err == nil || !strings.Contains(err.Error(), "clock") {
		t.Errorf("before the validity period: %v", err)
	}
	now := time.Now()
	var levels []int
	for _, days := range []float64{31, 29, 8, 6, 2, 0.5, -0.5, -1.5} {
		levels = append(levels, Urgency(now.Add(time.Duration(days*24)*time.Hour), now))
	}
	if want := []int{0, 1, 1, 2, 2, 3, 4, 5}; !slices.Equal(levels, want) {
		t.Errorf("urgency %v, want %v", levels, want)
	}
}

// A key that other users can read is accepted with a warning.
func TestReadableByOthers(t *testing.T) {
	file := written(t, read(t, "rsa.key")+read(t, "rsa.pem"))
	if err := os.Chmod(file[0].Path, 0o644); err != nil {
		t.Fatal(err)
	}
	id, err := Load(Files{Identity: file}, time.Now())
	if err != nil || !strings.Contains(strings.Join(id.Warnings, "\n"), "chmod 600 "+file[0].Path) {
		t.Errorf("%+v, %v", id, err)
	}
}

// Subjects are formatted as Java prints them (testdata/Names.java).
func TestNamesMatchJava(t *testing.T) {
	lines := strings.Split(strings.TrimSuffix(read(t, "names.txt"), "\n"), "\n")
	for _, line := range lines {
		der, want, _ := strings.Cut(line, "\t")
		raw, err := hex.DecodeString(der)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Name(raw); err != nil || got != want {
			t.Errorf("%q, %v; Java has %q", got, err, want)
		}
	}
	if len(lines) < 20 {
		t.Errorf("%d names", len(lines))
	}
}

func FuzzName(f *testing.F) {
	b, err := os.ReadFile("testdata/names.txt")
	if err != nil {
		f.Fatal(err)
	}
	for line := range bytes.Lines(b) {
		raw, _ := hex.DecodeString(string(line[:bytes.IndexByte(line, '\t')]))
		f.Add(raw)
	}
	f.Fuzz(func(_ *testing.T, raw []byte) { _, _ = Name(raw) })
}

// No file content causes a panic.
func FuzzFiles(f *testing.F) {
	all, err := filepath.Glob("testdata/*")
	if err != nil {
		f.Fatal(err)
	}
	for _, path := range all {
		if b, err := os.ReadFile(path); err == nil && !strings.HasPrefix(filepath.Base(path), "encrypted") { // slow to decrypt
			f.Add(b)
		}
	}
	f.Fuzz(func(_ *testing.T, b []byte) {
		for _, trust := range []bool{false, true} {
			_ = (&keystore.Bundle{Client: true}).Decode(b, Source{}, Secrets{}, trust)
		}
	})
}

func TestRules(t *testing.T) {
	const name = "CN=Ann.Lee,OU=data,O=Example,C=DE"
	for _, tc := range []struct{ rules, name, want string }{
		{"", name, name},
		{"DEFAULT", name, name},
		{"RULE:^CN=(.*?),OU=.*$/$1/", name, "Ann.Lee"},
		{"RULE:^CN=([^,]*),.*/$1/L, DEFAULT", name, "ann.lee"},
		{"RULE:CN=([^,]*),OU=([^,]*),.*/$2-$1/U", name, "DATA-ANN.LEE"},
		{"RULE:OU=x,.*/nobody/,RULE:.*O=Example.*/all of $10 and $7\\$/", name, "all of $10 and $7$"},
		{"RULE:(.)(.)(.*)/$21/", "abc", "b1"}, // there is no group 21
		{"RULE:^CN=(.*?)/$1/", name, "Ann.Lee,OU=data,O=Example,C=DE"},
		{`RULE:a\/b/c\/d/`, "a/b", "c/d"},
		{"RULE:^CN=(?<name>[^,]+),OU=(?<unit>[^,]+).*$/${unit}-${name}-$1/L", name, "data-ann.lee-ann.lee"},
		{`RULE:(?<name>.*)/\${name}/`, "a", "${name}"},
		{"RULE:OU=data/x/", name, "(none)"}, // it must be the whole name
		{"RULE:CN=admin/admin/", "CN=admin2", "(none)"},
		{"RULE:CN=admin/admin/", `CN=x,OU=CN\=admin`, "(none)"},
		{"RULE:CN=admin/admin/", "CN=admin,CN=admin", "(none)"},
	} {
		rules, err := ParseRules(tc.rules)
		if err != nil {
			t.Errorf("%s: %v", tc.rules, err)
			continue
		}
		got, _, ok := rules.apply(fieldValues{subjectField: {tc.name}})
		if !ok {
			got = "(none)"
		}
		if got != tc.want {
			t.Errorf("%s: %q becomes %q, want %q", tc.rules, tc.name, got, tc.want)
		}
	}
	for bad, why := range map[string]string{
		"RULE:a": "must be", "default": "must be", "RULE:(?=x)/y/": "look-ahead",
		"DEFAULT DEFAULT": "separated by commas", "RULE:a/b/X": "separated by commas",
		"RULE:(?<name>.*)/${nmae}/": `no group named "nmae"`, "RULE:(.*)/${1}/": `no group named "1"`,
		"RULE:(?<name>.*)/${name/": "closing brace",
	} {
		if _, err := ParseRules(bad); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v, want %q", bad, err, why)
		}
	}
}

func TestSuitesAndVersions(t *testing.T) {
	for list, want := range map[string]string{
		"": "", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256": "", "TLS_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256": "",
		"TLS_AES_128_GCM_SHA256": "", "TLS_RSA_WITH_RC4_128_SHA": "not supported",
	} {
		names := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
		if got := CheckSuites(names); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", list, got, want)
		}
	}
	if CheckVersions([]string{"TLSv1.2", "TLSv1.3"}) != "" || CheckVersions([]string{"TLSv1.1"}) == "" {
		t.Error("versions")
	}
	id := &Identity{}
	c := id.Config(Settings{Versions: []string{"TLSv1.2"}, Suites: []string{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"}})
	if c.MaxVersion != tls.VersionTLS12 ||
		!slices.Equal(c.CipherSuites, []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}) || !c.SessionTicketsDisabled {
		t.Errorf("%+v", c)
	}
}

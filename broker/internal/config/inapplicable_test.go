package config

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestSecuritySettingsAreHonouredOrReported gives the warning or error that each combination must produce; "" is neither.
func TestSecuritySettingsAreHonouredOrReported(t *testing.T) {
	const (
		tls     = "listeners=SSL://127.0.0.1:1 ssl.keystore.location=k "
		sasl    = "listeners=SASL_PLAINTEXT://127.0.0.1:1 "
		ofSASL  = " listener.name.sasl_plaintext."
		oauth   = sasl + "sasl.enabled.mechanisms=OAUTHBEARER sasl.oauthbearer.jwks.endpoint.url=file:///k sasl.oauthbearer.expected.issuer=i "
		cluster = "listeners=PLAINTEXT://127.0.0.1:1,B://127.0.0.1:2 inter.broker.listener.name=B listener.security.protocol.map="
	)
	for _, x := range []struct{ set, want string }{
		{"tls.cert.file=c", "tls.cert.file (--set) has no effect: no listener uses TLS"},
		{"ssl.keystore.location=k http.listeners=https://127.0.0.1:1", ""},
		{"listener.name.plaintext.ssl.client.auth=required", "needs a listener that uses TLS, and PLAINTEXT does not"},
		{"connections.max.reauth.ms=1", "no listener uses SASL"},
		{"audit.allowed=true", "no listener enforces ACLs"},
		{"http.listeners= http.token.file=t", "no listener serves HTTP"},
		{"advertised.listeners=PLAINTEXT://:9092", ""},
		{tls + "ssl.keystore.type=pkcs12", ""},
		{tls + "tls.ca.file=c", "no listener asks for client certificates"},
		{tls + "tls.ca.file=c ssl.client.auth=required ssl.principal.mapping.rules=RULE:a/b/", ""},
		{tls + "ssl.principal.mapping.rules=RULE:a/b/", "no listener authenticates clients by certificate"},
		{tls + "ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "invalid configuration"},
		{tls + "ssl.cipher.suites=TLS_AES_256_GCM_SHA384 ssl.enabled.protocols=TLSv1.3", "clients may also use TLS_AES_128_GCM_SHA256"},
		{tls + "ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", ""},
		{sasl + "super.users=Group:admins", "Group:admins in super.users (--set) has no effect"},
		{sasl + "sasl.oauthbearer.expected.issuer=i", "no listener accepts OAUTHBEARER"},
		{sasl + ofSASL + "scram-sha-512.connections.max.reauth.ms=1", ""},
		{sasl + ofSASL + "plain.connections.max.reauth.ms=1", "does not accept PLAIN"},
		{sasl + ofSASL + "plain.sasl.enabled.mechanisms=PLAIN", "give it as listener.name.sasl_plaintext.sasl.enabled.mechanisms"},
		{sasl + ofSASL + "plain.sasl.server.max.receive.size=2000", "give it as sasl.server.max.receive.size"},
		{oauth, "set sasl.oauthbearer.allow.unverified.audience=true"},
		{oauth + "sasl.oauthbearer.expected.audience=,", "needs sasl.oauthbearer.expected.audience"},
		{oauth + ofSASL + "oauthbearer.sasl.oauthbearer.expected.audience=a", ""},
		{oauth + "sasl.oauthbearer.allow.unverified.audience=true", "accepts OAuth tokens with any audience"},
		{oauth + "sasl.oauthbearer.expected.audience=a sasl.oauthbearer.allow.unverified.issuer=true",
			"because sasl.oauthbearer.expected.issuer is set"},
		{cluster + "B:PLAINTEXT inter.broker.allowed.hosts=h", "no listener uses TLS between brokers"},
		{cluster + "B:PLAINTEXT inter.broker.ca.grace.ms=0", "no listener uses TLS between brokers"},
		{cluster + "B:PLAINTEXT inter.broker.allowed.hosts=h:9093", "without a port"},
		{cluster + "B:SSL ssl.keystore.location=k tls.ca.file=c listener.name.b.ssl.client.auth=none", "always requires a certificate"},
	} {
		var got string
		if c, err := Load(Sources{Set: strings.Fields(x.set)}); err != nil {
			got = err.Error()
		} else {
			got = strings.Join(c.Warnings, "\n")
		}
		if (got == "") != (x.want == "") || !strings.Contains(got, x.want) {
			t.Errorf("%s:\n got %q\nwant %q", x.set, got, x.want)
		}
	}
}

// TestEverySettingIsRead fails for a setting that is accepted and that no code of the broker names. Such a setting must
// be implemented, refused, or marked NoEffect.
func TestEverySettingIsRead(t *testing.T) {
	definition := regexp.MustCompile(`\b(Name|Broker): "[^"]*"`)
	var source strings.Builder
	err := filepath.WalkDir("../..", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && slices.Contains([]string{"admin", "clients", "cmd", "sim", "testdata"}, e.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := os.ReadFile(path)
		source.Write(definition.ReplaceAll(text, nil))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	read := map[string]bool{}
	for _, d := range slices.Concat(TopicDefs, GroupDefs, Defs) {
		if strings.Contains(source.String(), strconv.Quote(d.Name)) {
			read[d.Name], read[d.Broker] = true, true
		}
		if !read[d.Name] && d.NoEffect == "" && acceptsOtherValues(&d) {
			t.Errorf("%s is accepted and never read", d.Name)
		}
	}
}

// acceptsOtherValues is false for settings that exist only to refuse a missing feature.
func acceptsOtherValues(d *Def) bool {
	if d.Kind == Bool {
		_, problem := d.parse(strconv.FormatBool(d.Default != "true"), "")
		return problem == ""
	}
	return d.Name != "sasl.jaas.config" && find(absentDefs, d.Name) == nil
}

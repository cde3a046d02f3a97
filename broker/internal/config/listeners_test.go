package config

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestListenersByName uses listeners on two networks, one with a custom name.
func TestListenersByName(t *testing.T) {
	c, err := Load(Sources{Set: []string{
		"listeners=internal://10.0.0.5:9092,PLAINTEXT://127.0.0.1:0,CONTROLLER://:9093",
		"listener.security.protocol.map=INTERNAL:plaintext,CONTROLLER:SSL",
		"advertised.listeners=INTERNAL://kafka:19092,CONTROLLER://kafka:9093", "controller.listener.names=CONTROLLER",
		"listener.name.controller.ssl.keystore.location=/k.jks",
	}})
	if err != nil {
		t.Fatal(err)
	}
	want := []Listener{
		{"INTERNAL", Plaintext, Endpoint{"INTERNAL", "10.0.0.5", 9092}, Endpoint{"INTERNAL", "kafka", 19092}, false},
		{"PLAINTEXT", Plaintext, Endpoint{"PLAINTEXT", "127.0.0.1", 0}, Endpoint{}, false},
	}
	if diff := cmp.Diff(want, c.Listeners()); diff != "" {
		t.Errorf("listeners (-want +got):\n%s", diff)
	}
	if lacks := c.MissingProtection(want[0]); !strings.Contains(lacks, "neither TLS nor authentication") {
		t.Errorf("a public plaintext listener lacks %q", lacks)
	}
	if lacks := c.MissingProtection(want[1]); lacks != "" {
		t.Errorf("a listener on loopback lacks %q", lacks)
	}
}

// TestInvalidListeners checks the message for each invalid configuration.
func TestInvalidListeners(t *testing.T) {
	for name, x := range map[string]struct {
		set  []string
		want string
	}{
		"unknown protocol": {[]string{"listeners=CLIENTS://:9092"},
			"listener CLIENTS has no security protocol: add it to listener.security.protocol.map, as in CLIENTS:PLAINTEXT"},
		"bad map":   {[]string{"listener.security.protocol.map=A:TLS"}, `"A:TLS" must be NAME:PROTOCOL`},
		"same name": {[]string{"listeners=PLAINTEXT://:1,PLAINTEXT://:2"}, "two listeners are named PLAINTEXT"},
		"same port": {[]string{"listeners=A://h:1,B://:1",
			"listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT"}, "A and B have the same port"},
		"the port of HTTP": {[]string{"listeners=PLAINTEXT://:9644"},
			"http.listeners (default) and listener PLAINTEXT (--set) have the same port, 9644"},
		"none": {[]string{"listeners="}, "it must name a listener for clients"},
		"a controller only": {[]string{"listeners=CONTROLLER://:1",
			"controller.listener.names=CONTROLLER"}, "it must name a listener for clients"},
		"another is advertised": {[]string{"listeners=A://:1,B://:2",
			"listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT", "advertised.listeners=C://h:1"}, "listeners (--set) has no C"},
		"advertised twice": {[]string{"listeners=A://:1,B://:2",
			"listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT", "advertised.listeners=A://h:1,A://i:1"}, "A is listed twice"},
		"setting of an unknown listener": {[]string{"listener.name.plain.ssl.client.auth=required"},
			"listeners (default) has PLAINTEXT, so the prefix may be listener.name.plaintext."},
		"not a per-listener setting": {[]string{"listener.name.plaintext.max.connections=5"},
			"all listeners share this setting: give it as max.connections"},
		"unknown key": {[]string{"listener.name.plaintext.max.conections=5"}, `did you mean "max.connections"?`},
		"JAAS of a mechanism": {[]string{"listener.name.plaintext.plain.sasl.jaas.config=secret"},
			`= "[hidden]": JAAS credentials are not supported`},
		"no trust store": {[]string{"listeners=SSL://:1", "tls.cert.file=c", "tls.key.file=k",
			"ssl.client.auth=required"}, "trusts no CA"},
		"client certificates without HTTPS": {[]string{"http.client.certificates.enable=true"}, "use https:// in http.listeners"},
		"HTTPS without a trust store": {[]string{"http.client.certificates.enable=true",
			"http.listeners=https://:1", "tls.cert.file=c", "tls.key.file=k"}, "no CA is configured"},
		"a TLS engine":                       {[]string{"ssl.engine.factory.class=org.example.Engine"}, "Java classes cannot be loaded"},
		"an old version":                     {[]string{"ssl.enabled.protocols=TLSv1.1"}, "TLSv1.1 is not supported"},
		"a rule for Java only":               {[]string{"ssl.principal.mapping.rules=RULE:(?=x)/y/"}, "look-ahead"},
		"mechanisms without a SASL listener": {[]string{"sasl.enabled.mechanisms=SCRAM-SHA-512"}, "no listener uses SASL_SSL"},
		"super users":                        {[]string{"super.users=User:admin"}, "no listener authenticates clients"},
		"a principal builder":                {[]string{"principal.builder.class=org.example.Builder"}, "Java classes cannot be loaded"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Load(Sources{Set: x.set})
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), x.want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%v, want %q", err, x.want)
			}
		})
	}
}

// harmless are the security settings that may be without effect, because none of them restricts access.
var harmless = []string{
	"security.inter.broker.protocol", "ssl.endpoint.identification.algorithm", "ssl.allow.dn.changes", "ssl.allow.san.changes",
	"ssl.keymanager.algorithm", "ssl.trustmanager.algorithm", "ssl.protocol", "ssl.secure.random.implementation",
}

// TestNoSecuritySettingIsIgnored checks that a setting that restricts access is either honored or rejected.
func TestNoSecuritySettingIsIgnored(t *testing.T) {
	for line := range strings.Lines(kafkaTSV + "super.users\tstring\tmedium\tread-only\t\t\n") {
		k := parseKafkaDef(strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
		locks := false
		for _, prefix := range []string{"ssl.", "sasl.", "security.", "listener.name.", "authorizer.", "principal.", "super."} {
			locks = locks || strings.HasPrefix(k.Name, prefix)
		}
		if !locks || slices.Contains(harmless, k.Name) {
			continue
		}
		other := map[Kind]string{Int: "301", Long: "301", Short: "301", Double: "0.7",
			Bool: map[string]string{"true": "false", "false": "true"}[k.Default]}[k.Kind]
		if other == "" {
			other = "required"
		}
		c, err := Load(Sources{Set: []string{k.Name + "=" + other}})
		if err == nil && len(c.Unused) > 0 {
			t.Errorf("%s=%s is accepted without effect: %v", k.Name, other, c.Unused)
		}
	}
}

// The web listener admits no client that all Kafka listeners would refuse.
func TestWebAuth(t *testing.T) {
	const tls = " tls.cert.file=c tls.key.file=k tls.ca.file=a"
	for set, want := range map[string]WebAuth{
		"listeners=PLAINTEXT://127.0.0.1:1":                                             {Anonymous: true},
		"listeners=PLAINTEXT://127.0.0.1:1 web.listeners=http://:2":                     {},
		"listeners=PLAINTEXT://10.0.0.1:1 web.listeners=http://10.0.0.2:2":              {},
		"listeners=PLAINTEXT://:1 web.listeners=http://10.0.0.2:2":                      {Anonymous: true},
		"listeners=SASL_PLAINTEXT://:1":                                                 {Password: "SASL_PLAINTEXT"},
		"listeners=SASL_PLAINTEXT://:1,PLAINTEXT://127.0.0.1:3":                         {Password: "SASL_PLAINTEXT", Anonymous: true},
		"listeners=SASL_PLAINTEXT://:1,PLAINTEXT://127.0.0.1:3 web.listeners=http://:2": {Password: "SASL_PLAINTEXT"},
		"listeners=SSL://:1 ssl.client.auth=required" + tls:                             {},
		"listeners=SSL://:1 ssl.client.auth=required web.listeners=https://:2" + tls:    {Certificate: "SSL"},
		"listeners=SSL://:1 ssl.client.auth=requested web.listeners=https://:2" + tls:   {Certificate: "SSL", Anonymous: true},
		"listeners=SASL_SSL://:1 listener.name.sasl_ssl.ssl.client.auth=required" + tls: {},
		"listeners=SASL_PLAINTEXT://:1,PLAINTEXT://127.0.0.1:3 inter.broker.listener.name=PLAINTEXT controller.quorum.bootstrap.servers=127.0.0.1:3": {
			Password: "SASL_PLAINTEXT"},
	} {
		c, err := Load(Sources{Set: strings.Fields(set)})
		if err != nil {
			t.Errorf("%s: %v", set, err)
		} else if got := c.WebAuth(); got != want {
			t.Errorf("%s: got %+v, want %+v", set, got, want)
		}
	}
	for set, want := range map[string]string{
		"web.listeners=http://127.0.0.1:9644": "same port", "web.listeners=http://:9092": "same port", "web.listeners=https://:1": "no certificate",
	} {
		if _, err := Load(Sources{Set: []string{set}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", set, err, want)
		}
	}
	if _, err := Load(Sources{Set: []string{"http.listeners=http://127.0.0.1:9645"}}); err != nil {
		t.Errorf("a configuration from before web.listeners: %v", err)
	}
}

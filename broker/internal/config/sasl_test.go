package config

import (
	"strings"
	"testing"
)

// TestSASLSettings checks that Kafka's SASL settings work or are rejected with advice, and that no error shows a
// password.
func TestSASLSettings(t *testing.T) {
	const listener = "listeners=SASL_PLAINTEXT://127.0.0.1:0"
	for name, x := range map[string]struct{ set, want string }{
		"supported mechanisms": {"sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN", ""},
		"per listener":         {"listener.name.sasl_plaintext.connections.max.reauth.ms=1000", ""},
		"Kafka's default":      {"sasl.enabled.mechanisms=GSSAPI", "Kerberos (GSSAPI) is not supported: use SCRAM-SHA-512"},
		"no such mechanism": {"sasl.enabled.mechanisms=SCRAM-SHA-1",
			`"SCRAM-SHA-1" is not supported; the mechanisms are SCRAM-SHA-512, SCRAM-SHA-256, PLAIN`},
		"none": {"sasl.enabled.mechanisms=", "name at least one of SCRAM-SHA-512"},
		"users in a file": {
			`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret" user_admin="secret" user_alice="secret";`,
			"create each user (it names admin, alice) with `streambus user create NAME`",
		},
		"another login module": {"sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required;",
			"create each user with `streambus user create NAME`"},
		"a Java class":     {"sasl.server.callback.handler.class=org.example.Handler", "Java classes cannot be loaded"},
		"Kerberos setting": {"sasl.kerberos.service.name=kafka", "Kerberos (GSSAPI) is not supported"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Load(Sources{Set: []string{listener, x.set}})
			if x.want == "" && err != nil || x.want != "" && (err == nil || !strings.Contains(err.Error(), x.want) ||
				strings.Contains(err.Error(), "secret")) {
				t.Errorf("%v, want %q", err, x.want)
			}
		})
	}
}

// TestPerListenerSettingsAreDescribed checks that DescribeConfigs includes per-listener settings.
func TestPerListenerSettingsAreDescribed(t *testing.T) {
	const key = "listener.name.sasl_plaintext.sasl.enabled.mechanisms"
	c, err := Load(Sources{Set: []string{"listeners=SASL_PLAINTEXT://127.0.0.1:0", key + "=PLAIN"}})
	if err != nil {
		t.Fatal(err)
	}
	got := NewLive(c).View().Describe([]string{key})
	if len(got) != 1 || got[0].Name != key || *got[0].Value != "PLAIN" || got[0].Origin != FromStatic || !got[0].ReadOnly {
		t.Errorf("%+v", got)
	}
}

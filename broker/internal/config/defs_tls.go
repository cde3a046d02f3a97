package config

import (
	"strings"

	"github.com/streambus/streambus/broker/internal/certs"
)

// tlsDefs are about certificates, and what is spoken with them. Each may be given for one listener only.
var tlsDefs = func() []Def {
	all := []Def{
		{Name: "ssl.keystore.location", Nullable: true,
			Doc: "The file with the broker's private key and certificates, in PEM or PKCS#12, in any order. It is followed: a new one counts from the next connection on."},
		{Name: "ssl.keystore.password", Nullable: true, Sensitive: true,
			Doc: "The password of ssl.keystore.location, if that is PKCS#12."},
		{Name: "ssl.keystore.type", Nullable: true, Check: checkStore,
			Doc: "What ssl.keystore.location is: PEM, PKCS12 or JKS. The file itself says it, so this is only compared.",
			Why: "The file says what it is."},
		{Name: "ssl.key.password", Nullable: true, Sensitive: true,
			Doc: "The password of the private key, if that is encrypted by itself."},
		{Name: "ssl.key.password.file", Nullable: true, Own: true,
			Doc: "A file whose first line is that password, and that of ssl.keystore.location if there is no other. Environments and settings are seen by more people than files."},
		{Name: "ssl.keystore.key", Nullable: true, Sensitive: true,
			Doc: "The private key itself, as PEM."},
		{Name: "ssl.keystore.certificate.chain", Nullable: true, Sensitive: true,
			Doc: "The broker's certificate and those above it themselves, as PEM."},
		{Name: "tls.cert.file", Nullable: true, Own: true,
			Doc: "The file with the broker's certificate and those above it, in PEM, if the key lies apart (tls.crt of a Kubernetes secret, fullchain.pem of an ACME client)."},
		{Name: "tls.key.file", Nullable: true, Own: true,
			Doc: "The file with its private key (tls.key, privkey.pem)."},
		{Name: "ssl.truststore.location", Nullable: true,
			Doc: "The file with the certificates of those who sign clients' certificates, in PEM or PKCS#12. Needed if ssl.client.auth is not none."},
		{Name: "ssl.truststore.password", Nullable: true, Sensitive: true,
			Doc: "The password of ssl.truststore.location, if that is PKCS#12."},
		{Name: "ssl.truststore.type", Nullable: true, Check: checkStore,
			Doc: "What ssl.truststore.location is; only compared, as ssl.keystore.type.",
			Why: "The file says what it is."},
		{Name: "ssl.truststore.certificates", Nullable: true, Sensitive: true,
			Doc: "Those certificates themselves, as PEM."},
		{Name: "tls.ca.file", Nullable: true, Own: true,
			Doc: "The same as ssl.truststore.location, under the name that goes with tls.cert.file (ca.crt)."},
		{Name: "ssl.client.auth", Default: "none", Check: oneOf("required", "requested", "none"),
			Doc: "Whether clients show a certificate: required, requested (those that have one) or none. Without a listener's prefix it counts for SSL only: clients of SASL_SSL log in."},
		{Name: "ssl.enabled.protocols", Kind: List, Default: "TLSv1.2,TLSv1.3", Check: func(v Value) string { return certs.CheckVersions(v.Items) },
			Doc: "The versions of TLS that are spoken."},
		{Name: "ssl.cipher.suites", Kind: List, Check: func(v Value) string { return certs.CheckSuites(v.Items) },
			Doc: "The cipher suites of TLS 1.2 that are spoken, by IANA's names; empty: all that are safe. Those of TLS 1.3 are always on."},
		{Name: "ssl.principal.mapping.rules", Default: "DEFAULT", Importance: Low, Check: checkRules,
			Doc: "How the name in a client's certificate becomes that of a user: RULE:pattern/replacement/,… and DEFAULT, which leaves it as it is. The first pattern counts that is the whole name; `streambus tls show` says which. Whose name fits none is not let in."},
	}
	for i := range all {
		all[i].PerListener = true
	}
	return all
}()

func checkStore(v Value) string {
	return oneOf("PEM", "PKCS12", "JKS")(Value{Raw: strings.ToUpper(v.Raw)})
}

func checkRules(v Value) string {
	if _, err := certs.ParseRules(v.Raw); err != nil {
		return err.Error()
	}
	return ""
}

package config

import (
	"strings"

	"github.com/streambus/streambus/broker/internal/security/certs"
)

// tlsDefs are the TLS settings. Each can also be set per listener.
var tlsDefs = func() []Def {
	all := []Def{
		{Name: "ssl.keystore.location", Nullable: true,
			Doc: "The file with the broker's private key and certificate chain, in PEM (in any order) or PKCS#12. The broker reloads it when it changes, and uses it for new connections."},
		{Name: "ssl.keystore.password", Nullable: true, Sensitive: true,
			Doc: "The password of ssl.keystore.location, if that is PKCS#12."},
		{Name: "ssl.keystore.type", Nullable: true, Check: checkStore,
			Doc:           "The format of ssl.keystore.location: PEM or PKCS12, or JKS for a .jks file that holds PKCS#12. The broker detects the format, and only checks that this setting agrees.",
			DefaultReason: "The format is detected from the file."},
		{Name: "ssl.key.password", Nullable: true, Sensitive: true,
			Doc: "The password of the private key, if the key itself is encrypted."},
		{Name: "ssl.key.password.file", Nullable: true, Own: true,
			Doc: "A file whose first line is the private key's password. It is also used for ssl.keystore.location if that has no password of its own. A file is easier to protect than a setting or an environment variable."},
		{Name: "ssl.keystore.key", Nullable: true, Sensitive: true,
			Doc: "The private key as inline PEM."},
		{Name: "ssl.keystore.certificate.chain", Nullable: true, Sensitive: true,
			Doc: "The broker's certificate chain as inline PEM."},
		{Name: "tls.cert.file", Nullable: true, Own: true,
			Doc: "A PEM file with the broker's certificate chain, when the key is in a separate file (tls.crt of a Kubernetes secret, fullchain.pem of an ACME client)."},
		{Name: "tls.key.file", Nullable: true, Own: true,
			Doc: "A PEM file with the private key for tls.cert.file (tls.key, privkey.pem)."},
		{Name: "ssl.truststore.location", Nullable: true,
			Doc: "The file with the CA certificates that verify client certificates, in PEM or PKCS#12. Required unless ssl.client.auth is none."},
		{Name: "ssl.truststore.password", Nullable: true, Sensitive: true,
			Doc: "The password of ssl.truststore.location, if that is PKCS#12."},
		{Name: "ssl.truststore.type", Nullable: true, Check: checkStore,
			Doc:           "The format of ssl.truststore.location. Like ssl.keystore.type, it is only checked against the file.",
			DefaultReason: "The format is detected from the file."},
		{Name: "ssl.truststore.certificates", Nullable: true, Sensitive: true,
			Doc: "The CA certificates that verify client certificates, as inline PEM."},
		{Name: "tls.ca.file", Nullable: true, Own: true,
			Doc: "The same as ssl.truststore.location, named to match tls.cert.file (ca.crt)."},
		{Name: "ssl.client.auth", Default: "none", Check: oneOf("required", "requested", "none"),
			Doc: "Client certificate authentication (mTLS): required, requested (optional) or none. Without a listener prefix it applies only to SSL listeners, not to SASL_SSL."},
		{Name: "ssl.enabled.protocols", Kind: List, Default: "TLSv1.2,TLSv1.3",
			Check: func(v Value) string { return certs.CheckVersions(v.Items) },
			Doc:   "The enabled TLS versions."},
		{Name: "ssl.cipher.suites", Kind: List, Check: func(v Value) string { return certs.CheckSuites(v.Items) },
			Doc: "The enabled TLS 1.2 cipher suites, by their IANA names. Empty enables all secure ones. The TLS 1.3 suites are always enabled."},
		{Name: "ssl.principal.mapping.rules", Default: "DEFAULT", Importance: Low, Check: checkRules,
			Doc: "Rules that map a client certificate's subject to a user name: RULE:pattern/replacement/,… and DEFAULT, which keeps the subject. URI:pattern/replacement/ and URI do the same for its URI names, such as a SPIFFE ID, and DNS for its DNS names. The first rule that matches a whole name applies; `streambus tls show` shows which. A client that matches no rule is rejected."},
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

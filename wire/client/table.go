package client

import (
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Group is the part of a client that a property configures.
type Group int

// The groups of properties.
const (
	General Group = iota
	TLS
	SASL
	Producer
	Consumer
)

// GroupOf returns the group of a property under any of its names. An unknown property is General.
func GroupOf(name string) Group {
	if d := lookup(name); d != nil {
		return d.group
	}
	return General
}

// definition is a row of the table. A property can be applied unless it has noEffect or refused.
type definition struct {
	names    []string // Java's name, if Java has one, and then its synonyms
	group    Group
	check    func(string) (string, error) // returns the value in Java's spelling; errors never quote it
	public   bool                         // reports may show a value that passes check
	literal  bool                         // only librdkafka has the property, and its files have no escapes
	noEffect string                       // why no program applies it
	refused  string                       // why ignoring it would be wrong, and what to do
}

// setting defines a property whose value is no secret.
func setting(g Group, names string, check func(string) (string, error)) []definition {
	return []definition{{names: strings.Fields(names), group: g, check: check, public: true}}
}

// each defines one property like d for each name.
func each(d definition, names string) (list []definition) {
	for name := range strings.FieldsSeq(names) {
		d.names = []string{name}
		list = append(list, d)
	}
	return list
}

var (
	boolean   = oneOf("true", "false", "t=true", "1=true", "f=false", "0=false") // the synonyms are librdkafka's
	storeType = oneOf("JKS", "PKCS12", "PEM", "JCEKS=JCEKS")                     // the reader says how to convert JCEKS
)

var table = slices.Concat(
	setting(General, "bootstrap.servers metadata.broker.list", brokerList),
	setting(General, "security.protocol", oneOf("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")),
	each(definition{}, "client.id"),

	setting(TLS, "ssl.truststore.type", storeType),
	setting(TLS, "ssl.keystore.type", storeType),
	setting(TLS, "ssl.endpoint.identification.algorithm", oneOf("https", "none", "=none")),
	setting(TLS, "ssl.protocol", oneOf("TLSv1.3", "TLSv1.2", "TLS", "SSL=TLS", "Default=TLS")),
	setting(TLS, "enable.ssl.certificate.verification", only("true",
		"name the CA in ssl.ca.location; ssl.endpoint.identification.algorithm=none skips only the host name")),
	each(definition{group: TLS}, `ssl.enabled.protocols ssl.truststore.location ssl.truststore.password ssl.truststore.certificates
		ssl.keystore.location ssl.keystore.password ssl.keystore.key ssl.keystore.certificate.chain ssl.key.password
		ssl.ca.pem ssl.certificate.pem ssl.key.pem`),
	each(definition{group: TLS, literal: true}, "ssl.ca.location ssl.certificate.location ssl.key.location"),
	each(definition{group: TLS, noEffect: "the client uses Go's TLS implementation and its defaults"},
		`ssl.cipher.suites ssl.curves.list ssl.sigalgs.list ssl.provider ssl.providers ssl.keymanager.algorithm
		ssl.trustmanager.algorithm ssl.secure.random.implementation ssl.ca.certificate.stores security.providers`),
	each(definition{group: TLS, refused: "revocation lists are not supported: remove it to connect without that check"},
		"ssl.crl.location"),
	setting(TLS, "ssl.engine.factory.class", javaClass("DefaultSslEngineFactory")),
	each(definition{group: TLS, refused: "OpenSSL engines are not supported: name the key's file in ssl.key.location"},
		"ssl.engine.location ssl.engine.id"),

	setting(SASL, "sasl.mechanism sasl.mechanisms", oneOf(append(slices.Clone(Mechanisms), MSKIAM, kerberos+"="+kerberos)...)),
	setting(SASL, "sasl.oauthbearer.method", oneOf("oidc", "default")),
	setting(SASL, "sasl.oauthbearer.grant.type", oneOf("client_credentials")),
	setting(SASL, "sasl.oauthbearer.metadata.authentication.type", oneOf("none")),
	setting(SASL, "enable.sasl.oauthbearer.unsecure.jwt", only("false", "unsigned tokens are not supported")),
	setting(SASL, "sasl.login.class", javaClass("DefaultLogin", "OAuthBearerRefreshingLogin")),
	setting(SASL, "sasl.login.callback.handler.class", javaClass("OAuthBearerLoginCallbackHandler", "JaasClientOauthLoginCallbackHandler")),
	setting(SASL, "sasl.client.callback.handler.class",
		javaClass("IAMClientCallbackHandler", "SaslClientCallbackHandler", "OAuthBearerSaslClientCallbackHandler")),
	setting(SASL, "sasl.oauthbearer.jwt.retriever.class", javaClass("ClientCredentialsJwtRetriever", "DefaultJwtRetriever", "FileJwtRetriever")),
	each(definition{group: SASL}, `sasl.jaas.config sasl.oauthbearer.token.endpoint.url sasl.oauthbearer.scope
		sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.client.credentials.client.secret https.ca.pem`),
	each(definition{group: SASL, refused: "JWT assertions are not supported: use a client secret, or the file: URL of a token"},
		`sasl.oauthbearer.assertion.file sasl.oauthbearer.assertion.private.key.file sasl.oauthbearer.assertion.private.key.pem`),
	each(definition{group: SASL, noEffect: "the client creates no JWTs"},
		`sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.aud sasl.oauthbearer.assertion.claim.iss
		sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.claim.exp.seconds sasl.oauthbearer.assertion.claim.nbf.seconds
		sasl.oauthbearer.assertion.claim.jti.include sasl.oauthbearer.assertion.private.key.passphrase
		sasl.oauthbearer.assertion.template.file sasl.oauthbearer.assertion.jwt.template.file sasl.oauthbearer.config`),
	each(definition{group: SASL, literal: true}, `sasl.username sasl.password sasl.oauthbearer.client.id
		sasl.oauthbearer.client.secret sasl.oauthbearer.extensions https.ca.location`),
	each(definition{group: SASL, noEffect: "the client has its own schedule for requesting tokens"},
		`sasl.login.connect.timeout.ms sasl.login.read.timeout.ms sasl.login.retry.backoff.ms sasl.login.retry.backoff.max.ms
		sasl.login.refresh.window.factor sasl.login.refresh.window.jitter sasl.login.refresh.min.period.seconds
		sasl.login.refresh.buffer.seconds`),
	each(definition{group: SASL, noEffect: "the client finds the encoding that the identity provider accepts"},
		"sasl.oauthbearer.header.urlencode"),
	each(definition{group: SASL, noEffect: "only the broker inspects the token"},
		`sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name sasl.oauthbearer.jwt.validator.class
		sasl.oauthbearer.expected.audience sasl.oauthbearer.expected.issuer sasl.oauthbearer.allow.unverified.audience
		sasl.oauthbearer.allow.unverified.issuer sasl.oauthbearer.clock.skew.seconds sasl.oauthbearer.jwks.endpoint.url
		sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.jwks.endpoint.retry.backoff.ms
		sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms`),
	each(definition{group: SASL, noEffect: "Kerberos is not supported"},
		`sasl.kerberos.service.name sasl.kerberos.kinit.cmd sasl.kerberos.min.time.before.relogin
		sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor sasl.kerberos.principal sasl.kerberos.keytab`),
	each(definition{noEffect: "it is a setting of brokers"},
		`ssl.client.auth ssl.principal.mapping.rules ssl.allow.dn.changes ssl.allow.san.changes sasl.enabled.mechanisms
		sasl.mechanism.inter.broker.protocol sasl.mechanism.controller.protocol sasl.server.callback.handler.class
		sasl.server.max.receive.size sasl.kerberos.principal.to.local.rules security.inter.broker.protocol`),

	setting(Producer, "acks request.required.acks", oneOf("all", "1", "0", "-1=all")),
	setting(Producer, "enable.idempotence", boolean),
	setting(Producer, "compression.type compression.codec", oneOf("none", "gzip", "snappy", "lz4", "zstd", "inherit=none")),
	setting(Producer, "linger.ms queue.buffering.max.ms", fraction),
	setting(Producer, "batch.size", number),
	setting(Producer, "max.in.flight.requests.per.connection max.in.flight", number),
	setting(Producer, "delivery.timeout.ms message.timeout.ms", number),
	each(definition{group: Producer}, "partitioner"),

	setting(Consumer, "fetch.min.bytes", number),
	setting(Consumer, "fetch.max.bytes", number),
	setting(Consumer, "max.partition.fetch.bytes fetch.message.max.bytes", number),
	setting(Consumer, "fetch.max.wait.ms fetch.wait.max.ms", number),
	setting(Consumer, "isolation.level", oneOf("read_uncommitted", "read_committed")),
	setting(Consumer, "enable.auto.commit", boolean),
	setting(Consumer, "auto.commit.interval.ms", number),
	each(definition{group: Consumer}, "auto.offset.reset client.rack"),

	each(definition{noEffect: "the client sends and reads raw bytes"},
		"key.serializer value.serializer key.deserializer value.deserializer"),
	each(definition{noEffect: "the client sizes its own buffers and requests"},
		`buffer.memory send.buffer.bytes receive.buffer.bytes max.request.size max.poll.records message.max.bytes
		batch.num.messages queue.buffering.max.messages queue.buffering.max.kbytes`),
	each(definition{noEffect: "the client has its own timeouts and retries"},
		`max.block.ms request.timeout.ms default.api.timeout.ms retries retry.backoff.ms retry.backoff.max.ms metadata.max.age.ms
		connections.max.idle.ms max.poll.interval.ms session.timeout.ms heartbeat.interval.ms reconnect.backoff.ms
		reconnect.backoff.max.ms socket.timeout.ms socket.connection.setup.timeout.ms socket.connection.setup.timeout.max.ms`),
	each(definition{noEffect: "the client uses Go's resolver"}, "client.dns.lookup broker.address.family"),
	each(definition{noEffect: "the client runs no Java classes"}, "partitioner.class"),
	each(definition{noEffect: "the command or its script names the groups"}, "group.id group.instance.id"),
	each(definition{noEffect: "the --schema-registry flags configure the registry"},
		"schema.registry.url basic.auth.credentials.source basic.auth.user.info schema.registry.basic.auth.user.info"),
	each(definition{noEffect: "the client runs no plugins"}, "interceptor.classes metric.reporters plugin.library.paths debug"),
	each(definition{noEffect: "the client has its own log"}, "log_level"),
	each(definition{refused: "placeholders are not resolved: write the values into the file"}, "config.providers"),
)

var byAnyName = func() map[string]*definition {
	m := map[string]*definition{}
	for i := range table {
		for _, name := range table[i].names {
			m[name] = &table[i]
		}
	}
	return m
}()

func lookup(name string) *definition { return byAnyName[name] }

// oneOf accepts the choices in any case. A choice of the form synonym=value stands for value.
func oneOf(choices ...string) func(string) (string, error) {
	return func(v string) (string, error) {
		var listed []string
		for _, c := range choices {
			spelling, value, synonym := strings.Cut(c, "=")
			if !synonym {
				value, listed = c, append(listed, c)
			}
			if strings.EqualFold(v, spelling) {
				return value, nil
			}
		}
		return v, fmt.Errorf("must be one of %s", strings.Join(listed, ", "))
	}
}

// only accepts one of the two booleans.
func only(value, advice string) func(string) (string, error) {
	return func(v string) (string, error) {
		if v, _ := boolean(v); v != value {
			return v, fmt.Errorf("must be %s: %s", value, advice)
		}
		return value, nil
	}
}

// number accepts Java's sign, and librdkafka's hexadecimal.
func number(v string) (string, error) {
	digits, base := v, 10
	if hex, ok := strings.CutPrefix(strings.ToLower(v), "0x"); ok {
		digits, base = hex, 16
	}
	n, err := strconv.ParseInt(digits, base, 32)
	if err != nil || n < 0 {
		return v, fmt.Errorf("must be a whole number from 0 to %d", math.MaxInt32)
	}
	return fmt.Sprint(n), nil
}

// fraction is number for a property that is a floating-point number in librdkafka.
func fraction(v string) (string, error) {
	if f, err := strconv.ParseFloat(v, 64); err == nil && f >= 0 && f <= math.MaxInt32 {
		return strconv.FormatFloat(f, 'f', -1, 64), nil
	}
	return number(v)
}

// javaClass accepts the classes whose behaviour is built in, in any package.
func javaClass(names ...string) func(string) (string, error) {
	return func(v string) (string, error) {
		switch class := simpleName(v); {
		case slices.Contains(names, class):
			return class, nil
		case class == "IAMOAuthBearerLoginCallbackHandler":
			return v, errors.New("for IAM, remove it, and set sasl.mechanism=" + MSKIAM + " with IAMLoginModule")
		}
		return v, fmt.Errorf("must be a class whose behaviour is built in: %s", strings.Join(names, ", "))
	}
}

func simpleName(class string) string { return class[strings.LastIndexByte(class, '.')+1:] }

// brokerList normalizes a list to host:port,host:port. Both clients accept a protocol in front of an address.
func brokerList(v string) (string, error) {
	var list []string
	for _, address := range strings.FieldsFunc(v, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		if _, rest, ok := strings.Cut(address, "://"); ok {
			address = strings.TrimSuffix(rest, "/")
		}
		if !strings.Contains(address, ":") || strings.HasSuffix(address, "]") {
			address += ":9092"
		}
		host, port, err := net.SplitHostPort(address)
		if _, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || host == "" || strings.ContainsAny(host, "@=") {
			return v, errors.New("must be host:port,… without credentials")
		}
		list = append(list, address)
	}
	return strings.Join(list, ","), nil
}

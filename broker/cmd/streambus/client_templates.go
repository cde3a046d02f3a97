package main

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
)

// configTexts are the configuration templates by kind of client.
var configTexts = map[string]string{
	"java": `
bootstrap.servers={{property (join .Servers ",")}}
security.protocol={{.Protocol}}
{{- if .CA}}
ssl.truststore.type=PEM
ssl.truststore.location={{property .CA}}
{{- end}}
{{- if .SASL}}
sasl.mechanism={{.Mechanism}}
{{- if eq .Mechanism "OAUTHBEARER"}}
# Kafka 3 needs jackson-databind in the class path for this; Kafka 4 needs java -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=TOKEN_URL
sasl.oauthbearer.token.endpoint.url=TOKEN_URL
sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId={{property (jaas .User)}} clientSecret="PASSWORD";
{{- else if eq .Mechanism "PLAIN"}}
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username={{property (jaas .User)}} password="PASSWORD";
{{- else}}
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username={{property (jaas .User)}} password="PASSWORD";
{{- end}}
{{- end}}
# Give up on an unreachable broker after 5 s instead of 30 s.
request.timeout.ms=5000
socket.connection.setup.timeout.ms=2000
socket.connection.setup.timeout.max.ms=5000
`,
	"librdkafka": `
bootstrap.servers={{line (join .Servers ",")}}
security.protocol={{lower .Protocol}}
{{- if .CA}}
ssl.ca.location={{line .CA}}
{{- end}}
{{- if .SASL}}
sasl.mechanisms={{.Mechanism}}
{{- if eq .Mechanism "OAUTHBEARER"}}
sasl.oauthbearer.method=oidc
sasl.oauthbearer.token.endpoint.url=TOKEN_URL
sasl.oauthbearer.client.id={{line .User}}
sasl.oauthbearer.client.secret=PASSWORD
{{- else}}
sasl.username={{line .User}}
sasl.password=PASSWORD
{{- end}}
{{- end}}
# Give up on an unreachable broker after 5 s instead of 60 s.
socket.timeout.ms=5000
socket.connection.setup.timeout.ms=5000
`,
	"python": `
# kafka-python: KafkaProducer(**config), KafkaConsumer("topic", **config). confluent-kafka takes what --for librdkafka prints.
{{- if and .SASL (eq .Mechanism "OAUTHBEARER")}}
from kafka.net.sasl.oauth import AbstractTokenProvider


class TokenFile(AbstractTokenProvider):
    def token(self):
        return open("TOKEN_FILE").read().strip()


{{- end}}
config = {
    "bootstrap_servers": [{{list .Servers}}],
    "security_protocol": {{py .Protocol}},
{{- if .CA}}
    "ssl_cafile": {{py .CA}},
{{- end}}
{{- if .SASL}}
    "sasl_mechanism": {{py .Mechanism}},
{{- if eq .Mechanism "OAUTHBEARER"}}
    "sasl_oauth_token_provider": TokenFile(),
{{- else}}
    "sasl_plain_username": {{py .User}},
    "sasl_plain_password": "PASSWORD",
{{- end}}
{{- end}}
    # Give up on an unreachable broker after 5 s instead of 30 s.
    "request_timeout_ms": 5000,
}
`,
	"kafkajs": `
const { Kafka } = require('kafkajs')
{{- if or .CA (and .SASL (eq .Mechanism "OAUTHBEARER"))}}
const fs = require('fs')
{{- end}}

const kafka = new Kafka({
  brokers: [{{list .Servers}}],
{{- if .CA}}
  ssl: { ca: [fs.readFileSync({{js .CA}}, 'utf-8')] },
{{- else if .TLS}}
  ssl: true,
{{- end}}
{{- if and .SASL (eq .Mechanism "OAUTHBEARER")}}
  sasl: { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: fs.readFileSync('TOKEN_FILE', 'utf-8').trim() }) },
{{- else if .SASL}}
  sasl: { mechanism: {{js (lower .Mechanism)}}, username: {{js .User}}, password: 'PASSWORD' },
{{- end}}
  requestTimeout: 5000,
})

// Pass this to kafka.producer() and kafka.consumer(). With it and requestTimeout they give up on an unreachable
// broker after seconds instead of minutes.
const recovery = { metadataMaxAge: 5000 }
`,
	"go": `
// franz-go, with github.com/twmb/franz-go/pkg/{kgo,sasl/{{if eq .Mechanism "PLAIN"}}plain{{else if eq .Mechanism "OAUTHBEARER"}}oauth{{else}}scram{{end}}}, time{{if .TLS}}, crypto/tls{{end}}{{if .CA}}, crypto/x509, os{{end}}
{{- if .CA}}
pem, err := os.ReadFile({{printf "%q" .CA}})
if err != nil {
	return err
}
roots := x509.NewCertPool()
roots.AppendCertsFromPEM(pem)
{{- end}}
client, err := kgo.NewClient(
	kgo.SeedBrokers({{list .Servers}}),
{{- if .CA}}
	kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
{{- else if .TLS}}
	kgo.DialTLSConfig(&tls.Config{}),
{{- end}}
{{- if .SASL}}
{{- if eq .Mechanism "OAUTHBEARER"}}
	kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		token, err := os.ReadFile("TOKEN_FILE")
		return oauth.Auth{Token: strings.TrimSpace(string(token))}, err
	})),
{{- else if eq .Mechanism "PLAIN"}}
	kgo.SASL(plain.Auth{User: {{printf "%q" .User}}, Pass: "PASSWORD"}.AsMechanism()),
{{- else}}
	kgo.SASL(scram.Auth{User: {{printf "%q" .User}}, Pass: "PASSWORD"}.As{{if eq .Mechanism "SCRAM-SHA-512"}}Sha512{{else}}Sha256{{end}}Mechanism()),
{{- end}}
{{- end}}
	// Give up on an unreachable broker after 5 s instead of 15 s or more.
	kgo.RequestTimeoutOverhead(2*time.Second),
	kgo.ProduceRequestTimeout(3*time.Second),
	kgo.FetchMaxWait(time.Second),
	kgo.DialTimeout(2*time.Second),
	kgo.MetadataMinAge(250*time.Millisecond),
)
`,
	"sarama": `
// Sarama: sarama.NewClient([]string{ {{- list .Servers -}} }, config)
{{- if .CA}}
pem, err := os.ReadFile({{printf "%q" .CA}})
if err != nil {
	return err
}
roots := x509.NewCertPool()
roots.AppendCertsFromPEM(pem)
{{- end}}
config := sarama.NewConfig()
// Give up on an unreachable broker after 5 s instead of 30 s.
config.Net.DialTimeout = 2 * time.Second
config.Net.ReadTimeout = 5 * time.Second // in a consumer group, raise it above the longest rebalance
{{- if .TLS}}
config.Net.TLS.Enable = true
{{- if .CA}}
config.Net.TLS.Config = &tls.Config{RootCAs: roots}
{{- end}}
{{- end}}
{{- if .SASL}}
config.Net.SASL.Enable = true
{{- if eq .Mechanism "OAUTHBEARER"}}
config.Net.SASL.Mechanism = sarama.SASLTypeOAuth
config.Net.SASL.TokenProvider = tokenFile("TOKEN_FILE")
{{- else}}
config.Net.SASL.User = {{printf "%q" .User}}
config.Net.SASL.Password = "PASSWORD"
{{- if eq .Mechanism "PLAIN"}}
config.Net.SASL.Mechanism = sarama.SASLTypePlaintext
{{- else}}
config.Net.SASL.Mechanism = sarama.SASLTypeSCRAM{{if eq .Mechanism "SCRAM-SHA-512"}}SHA512{{else}}SHA256{{end}}
config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{hash: scram.{{if eq .Mechanism "SCRAM-SHA-512"}}SHA512{{else}}SHA256{{end}}} }
{{- end}}
{{- end}}
{{- end}}
{{- if and .SASL (eq .Mechanism "OAUTHBEARER")}}

// tokenFile is a file that holds a current token.
type tokenFile string

func (f tokenFile) Token() (*sarama.AccessToken, error) {
	token, err := os.ReadFile(string(f))
	return &sarama.AccessToken{Token: strings.TrimSpace(string(token))}, err
}
{{- else if and .SASL (ne .Mechanism "PLAIN")}}

// scramClient implements sarama.SCRAMClient with github.com/xdg-go/scram.
type scramClient struct {
	hash scram.HashGeneratorFcn
	*scram.ClientConversation
}

func (c *scramClient) Begin(user, password, authzID string) error {
	client, err := c.hash.NewClientUnprepped(user, password, authzID) // Kafka does not apply SASLprep
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}
{{- end}}
`,
}

// quoteJAAS quotes s as a JAAS login module option.
func quoteJAAS(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(s) + `"`
}

// escapeProperty escapes s for a Java properties file, which is Latin-1.
func escapeProperty(s string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(s)) {
		switch {
		case unit == '\\':
			b.WriteString(`\\`)
		case unit < ' ' || unit > '~' || unit == ' ' && b.Len() == 0:
			fmt.Fprintf(&b, `\u%04x`, unit)
		default:
			b.WriteByte(byte(unit))
		}
	}
	return b.String()
}

// oneLine rejects a value that a file format without escapes cannot represent.
func oneLine(s string) (string, error) {
	if strings.ContainsAny(s, "\r\n") || strings.TrimSpace(s) != s {
		return "", fmt.Errorf("%q cannot be represented in this file format", s)
	}
	return s, nil
}

// quoteJS quotes s as a JavaScript or Python string.
func quoteJS(s string) (string, error) {
	b, err := json.Marshal(s)
	return string(b), err
}

// quoteList quotes addresses as the elements of a list in Go, JavaScript or Python.
func quoteList(addresses []string) string {
	quoted := make([]string, len(addresses))
	for i, address := range addresses {
		quoted[i] = strconv.Quote(address)
	}
	return strings.Join(quoted, ", ")
}

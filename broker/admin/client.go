package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Options select the cluster and the credentials. Zero values mean the defaults.
type Options struct {
	Brokers []string      // host:port; default 127.0.0.1:9092
	Timeout time.Duration // per call; default 10 s

	// Dial, if set, replaces TCP connections to the brokers, for example with a Unix socket. Via names it in errors.
	Dial func(ctx context.Context) (net.Conn, error)
	Via  string

	ClientID string // default streambus-cli

	TLS               bool
	CAFile            string // PEM; default: the system's trust store
	CertFile, KeyFile string // PEM client certificate and key; set both or neither
	ServerName        string // host name to verify; default: the broker's host
	AllowCommonName   bool   // accept a certificate without subjectAltName whose CN is that name, as Java clients do

	SASL         string // PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 (default with User) or OAUTHBEARER (default with TokenFile)
	User         string
	Password     string
	PasswordFile string // its first line is used if Password is empty
	TokenFile    string // for OAUTHBEARER; reread at each authentication

	file *client.Security // from ReadProperties; it includes and replaces the TLS and SASL options
}

// ReadProperties completes the options from a client.properties file, with the names of Kafka's Java client or of
// librdkafka. The options that are set override the file, and later changes to those for TLS and SASL have no effect.
// unused names the properties without effect in one line, or is empty. Errors wrap ErrOptions, and quote no secret.
func (o *Options) ReadProperties(path string) (unused string, err error) {
	p, err := client.ReadProperties(path)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrOptions, err)
	}
	s, err := o.security(p)
	if err != nil {
		return "", err
	}
	o.Brokers, o.file = p.Brokers(o.Brokers), &s
	if o.ClientID == "" {
		o.ClientID = p.Take("client.id")
	}
	return p.Unused(), nil
}

// DefaultBroker is the default bootstrap address.
const DefaultBroker = "127.0.0.1:9092"

// ErrOptions is wrapped by all errors about invalid options.
var ErrOptions = errors.New("invalid options")

// Client is a connection to a cluster. The caller must call Close.
type Client struct {
	o    Options
	kgo  *kgo.Client
	kadm *kadm.Client
	opts []kgo.Opt // for additional clients
}

// Connect returns a Client without contacting a broker. Its errors wrap ErrOptions.
func Connect(o Options) (*Client, error) {
	if len(o.Brokers) == 0 {
		o.Brokers = []string{DefaultBroker}
	}
	if o.Timeout <= 0 {
		o.Timeout = 10 * time.Second
	}
	for _, b := range o.Brokers {
		if err := checkBroker(b); err != nil {
			return nil, err
		}
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(o.Brokers...), kgo.ClientID(cmp.Or(o.ClientID, "streambus-cli")),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(50 * time.Millisecond),
		// ends before the context, so that the last error is reported
		kgo.DialTimeout(min(o.Timeout, 5*time.Second)), kgo.RetryTimeout(o.Timeout * 9 / 10),
		// bounds a connection's first response, which ignores contexts
		kgo.RequestTimeoutOverhead(max(min(o.Timeout, 10*time.Second), 100*time.Millisecond)),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
	if o.Dial != nil {
		opts = append(opts, kgo.SeedBrokers(localBroker), kgo.Dialer(o.dialProxied))
	}
	secure, err := o.security(&client.Properties{})
	if err != nil {
		return nil, err
	}
	opts = append(opts, secure.Opts()...)
	c, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	adm := kadm.NewClient(c)
	adm.SetTimeoutMillis(kafka.Millis(o.Timeout))
	return &Client{o: o, kgo: c, kadm: adm, opts: opts}, nil
}

// checkBroker requires addr to be HOST or HOST:PORT.
func checkBroker(addr string) error {
	host, port := addr, "9092"
	if strings.Contains(addr, ":") {
		var err error
		if host, port, err = net.SplitHostPort(addr); err != nil {
			return fmt.Errorf("%w: broker %q must be HOST:PORT ([HOST]:PORT for IPv6)", ErrOptions, addr)
		}
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 || host == "" {
		return fmt.Errorf("%w: broker %q must be HOST:PORT, with a port from 1 to 65535", ErrOptions, addr)
	}
	return nil
}

// Close closes the connections.
func (c *Client) Close() { c.kgo.Close() }

// usesTLS reports whether an option asks for TLS.
func (o *Options) usesTLS() bool {
	if o.file != nil {
		return o.file.TLS != nil
	}
	return o.TLS || o.CAFile != "" || o.CertFile != "" || o.KeyFile != "" || o.ServerName != "" || o.AllowCommonName
}

// tlsConfig returns nil if no option asks for TLS.
func (o *Options) tlsConfig() (*tls.Config, error) {
	if o.file != nil {
		return o.file.TLS, nil
	}
	if !o.usesTLS() {
		return nil, nil
	}
	conf, err := client.TLSFiles{CA: o.CAFile, Cert: o.CertFile, Key: o.KeyFile, ServerName: o.ServerName}.Load()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return conf, nil
}

// security combines the options with a properties file.
func (o *Options) security(p *client.Properties) (s client.Security, err error) {
	if o.file != nil {
		return *o.file, nil
	}
	conf, err := o.tlsConfig()
	if err != nil {
		return s, err
	}
	s, err = p.Credentials(client.Credentials{Mechanism: o.SASL, User: o.User, Password: o.Password, PasswordFile: o.PasswordFile,
		TokenFile: o.TokenFile})
	s.TLS, s.AllowCommonName = conf, o.AllowCommonName
	if err == nil {
		err = p.SecureTLS(&s)
	}
	if err != nil {
		return s, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	s.AllowCommonName = s.AllowCommonName && o.Dial == nil
	return s, nil
}

// withTimeout applies Options.Timeout to one call.
func (c *Client) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, c.o.Timeout)
}

// call sends a request to the broker responsible for it, or to any broker. what describes the operation in errors.
func call[R kmsg.Response](ctx context.Context, c *Client, what string, req kmsg.Request) (r R, err error) {
	resp, err := c.kgo.Request(ctx, req)
	if err != nil {
		return r, c.explain(what, err)
	}
	return resp.(R), nil
}

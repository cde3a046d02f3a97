package admin

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/wire/bearer"
	"github.com/streambus/streambus/wire/scram"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// Options say which cluster, and how to get in. Zero values mean the defaults given.
type Options struct {
	Brokers []string      // host:port; default 127.0.0.1:9092
	Timeout time.Duration // of a call; default 10 s

	// Dial reaches the cluster in another way than by the addresses of its brokers: through a unix socket. Via says so in errors.
	Dial func(ctx context.Context) (net.Conn, error)
	Via  string

	TLS               bool
	CAFile            string // PEM; default: the system's
	CertFile, KeyFile string // PEM of a client certificate; both or none
	ServerName        string // that the certificate must have; default: the broker's host
	AllowCommonName   bool   // accept a certificate without subjectAltName whose CN is that name, as Java clients do

	SASL         string // PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER; default: the last where there is a token, the one before where there is a user
	User         string
	Password     string
	PasswordFile string // its first line, where there is no Password; a flag would show in the list of processes
	TokenFile    string // for OAUTHBEARER; it is read at each login, so that a new token counts
}

// DefaultBroker is where a broker is looked for when nobody says where.
const DefaultBroker = "127.0.0.1:9092"

// ErrOptions is the class of options that cannot be meant.
var ErrOptions = errors.New("bad connection options")

// Client is a connection to a cluster. The caller must call Close.
type Client struct {
	o    Options
	kgo  *kgo.Client
	kadm *kadm.Client
	opts []kgo.Opt // for clients that consume
}

// Connect makes a Client; no broker is asked yet. Errors: ErrOptions, or a file that cannot be read.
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
		kgo.SeedBrokers(o.Brokers...), kgo.ClientID("streambus-cli"), kgo.ProducerLinger(0), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.DialTimeout(min(o.Timeout, 5*time.Second)), kgo.RetryTimeout(o.Timeout * 9 / 10), // before the context ends, so that its last error is told
		kgo.RequestTimeoutOverhead(max(min(o.Timeout, 10*time.Second), 100*time.Millisecond)), // a connection's first answer waits for that, and for no context
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
	if o.Dial != nil {
		opts = append(opts, kgo.SeedBrokers(atHand), kgo.Dialer(o.through))
	}
	secure, err := o.security()
	if err != nil {
		return nil, err
	}
	opts = append(opts, secure...)
	c, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	adm := kadm.NewClient(c)
	adm.SetTimeoutMillis(int32(min(o.Timeout.Milliseconds(), 1<<30)))
	return &Client{o: o, kgo: c, kadm: adm, opts: opts}, nil
}

// checkBroker says whether an address can be meant: HOST, or HOST:PORT.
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

// Close lets the connections go.
func (c *Client) Close() { c.kgo.Close() }

func (o *Options) security() (opts []kgo.Opt, err error) {
	if (o.CertFile == "") != (o.KeyFile == "") {
		return nil, fmt.Errorf("%w: a client certificate needs its key, and the other way round", ErrOptions)
	}
	if o.TLS || o.CAFile != "" || o.CertFile != "" || o.ServerName != "" || o.AllowCommonName {
		conf := &tls.Config{ServerName: o.ServerName}
		if o.CAFile != "" {
			pem, err := textfile.Read(o.CAFile)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrOptions, err)
			}
			conf.RootCAs = x509.NewCertPool()
			if !conf.RootCAs.AppendCertsFromPEM(pem) {
				return nil, fmt.Errorf("%w: %s holds no certificate in PEM", ErrOptions, o.CAFile)
			}
		}
		if o.CertFile != "" {
			pair, err := loadKeyPair(o.CertFile, o.KeyFile)
			if err != nil {
				return nil, fmt.Errorf("%w: client certificate: %w", ErrOptions, err)
			}
			conf.Certificates = []tls.Certificate{pair}
		}
		if o.AllowCommonName && o.Dial == nil {
			opts = append(opts, kgo.Dialer(commonNameDialer(conf, min(o.Timeout, 5*time.Second))))
		} else {
			opts = append(opts, kgo.DialTLSConfig(conf))
		}
	}
	if o.SASL == "" && o.User == "" && o.PasswordFile == "" && o.TokenFile == "" {
		return opts, nil
	}
	if mechanism := strings.ToUpper(o.SASL); mechanism == tokens || mechanism == "" && o.TokenFile != "" {
		return o.byToken(opts)
	}
	pass, err := o.password()
	if err != nil {
		return nil, err
	}
	switch cmp.Or(strings.ToUpper(o.SASL), "SCRAM-SHA-512") {
	case "PLAIN":
		return append(opts, kgo.SASL(plain.Auth{User: o.User, Pass: pass}.AsMechanism())), nil
	case "SCRAM-SHA-256":
		return append(opts, kgo.SASL(scram.SHA256(o.User, pass))), nil
	case "SCRAM-SHA-512":
		return append(opts, kgo.SASL(scram.SHA512(o.User, pass))), nil
	}
	return nil, fmt.Errorf("%w: the SASL mechanism must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER, not %q", ErrOptions, o.SASL)
}

const tokens = "OAUTHBEARER"

func (o *Options) byToken(opts []kgo.Opt) ([]kgo.Opt, error) {
	if o.TokenFile == "" || o.User != "" || o.PasswordFile != "" {
		return nil, fmt.Errorf("%w: %s needs a file with the token, and nothing else: that says who the user is", ErrOptions, tokens)
	}
	if _, err := bearer.Read(o.TokenFile); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return append(opts, kgo.SASL(bearer.File(o.TokenFile))), nil
}

func (o *Options) password() (string, error) {
	if o.User != "" && o.Password != "" {
		return o.Password, nil
	}
	if o.User == "" || o.PasswordFile == "" {
		return "", fmt.Errorf("%w: SASL needs a user and a file with the password", ErrOptions)
	}
	password, err := textfile.FirstLine(o.PasswordFile)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrOptions, err)
	}
	if password == "" {
		return "", fmt.Errorf("%w: %s: the first line is empty; it must be the password", ErrOptions, o.PasswordFile)
	}
	return password, nil
}

func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// within bounds one call.
func (c *Client) within(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, c.o.Timeout)
}

// call asks one broker of the cluster, or the one that is responsible, and gives the answer. what is for errors.
func call[R kmsg.Response](ctx context.Context, c *Client, what string, req kmsg.Request) (r R, err error) {
	resp, err := c.kgo.Request(ctx, req)
	if err != nil {
		return r, c.explain(what, err)
	}
	return resp.(R), nil
}

package kclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client"
)

// Explain turns a connection error into one that names the likely cause and a remedy. limit is the timeout that
// applied. The result wraps ErrUnreachable and err.
func (c Config) Explain(limit time.Duration, err error) error {
	s, hint := c.Security, ""
	var record tls.RecordHeaderError
	var authority x509.UnknownAuthorityError
	var host x509.HostnameError
	var dns *net.DNSError
	var early *kgo.ErrFirstReadEOF
	switch {
	case errors.Is(err, client.ErrNoCredentials): // it has its own advice
	case s.Source != "" && errors.Is(err, kerr.SaslAuthenticationFailed):
		hint = "authentication failed: " + s.CredentialsAdvice()
	case errors.Is(err, kerr.SaslAuthenticationFailed) && s.Mechanism == client.OAuthBearer:
		hint = "authentication failed: the token in --sasl-token-file must be valid for this cluster and not expired; the broker's log has the reason"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		hint = fmt.Sprintf("authentication of %q failed: --sasl-user and --sasl-password-file must match a %s user of the cluster",
			s.User, s.Mechanism)
	case errors.As(err, &early):
		hint = "the broker closed the connection at once, which usually means a TLS or SASL mismatch: check --tls and --sasl-mechanism"
	case s.Mechanism != "" && errors.Is(err, io.EOF):
		hint = fmt.Sprintf("the broker closed the connection during authentication of %q: check --sasl-user, --sasl-password-file and --sasl-mechanism", s.User)
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		hint = fmt.Sprintf("the brokers do not support %s: choose another --sasl-mechanism", s.Mechanism)
	case errors.Is(err, kerr.IllegalSaslState):
		hint = client.NoSASLAdvice
	case errors.As(err, &authority):
		hint = "the brokers' certificate is signed by an unknown authority: pass the CA certificate with --tls-ca, or in the trust store of --command-config"
	case errors.As(err, &host):
		hint = client.HostAdvice(host)
	case errors.As(err, &record):
		hint = "this listener does not use TLS: omit --tls, or use the port of a TLS listener"
	case s.TLS != nil && strings.Contains(err.Error(), "tls: "):
		hint = "the TLS handshake failed: the brokers may require a client certificate (--tls-cert, --tls-key)"
	case strings.Contains(err.Error(), "the beginning of an HTTP response"): // franz-go exports no error value for this
		hint = "this port serves HTTP, like a broker's metrics endpoint: use the port of a Kafka listener, usually 9092"
	case errors.As(err, &dns):
		hint = fmt.Sprintf("cannot resolve %s: --brokers needs addresses that this machine can resolve", dns.Name)
	case errors.Is(err, syscall.ECONNREFUSED):
		hint = "nothing listens there: is the broker running, and is the port right?"
	case errors.Is(err, context.DeadlineExceeded) && s.TLS != nil:
		hint = fmt.Sprintf("no response within %s: is there a broker with TLS (--tls) at this address?", plan.FormatDuration(limit))
	case errors.Is(err, context.DeadlineExceeded):
		hint = fmt.Sprintf("no response within %s: is there a Kafka broker at this address, and no firewall in between?",
			plan.FormatDuration(limit))
	}
	at := strings.Join(c.Brokers, ",")
	if hint == "" {
		return fmt.Errorf("%w at %s: %w", ErrUnreachable, at, err)
	}
	return fmt.Errorf("%w at %s: %s (%w)", ErrUnreachable, at, hint, err)
}

// Diagnose adds the cause to a failure to reach the cluster, if the cluster advertises an address that fails.
func (c Config) Diagnose(ctx context.Context, err error) error {
	unreachable := errors.Is(err, ErrUnreachable) || client.ConnectionFailed(err)
	if !unreachable || IsDenied(err) || errors.As(err, new(*client.AdvertisedError)) {
		return err
	}
	if wrong, ok := errors.AsType[*client.AdvertisedError](client.CheckAdvertised(ctx, c.Brokers, c.Opts("admin")...)); ok {
		return fmt.Errorf("%w; %w", err, wrong)
	}
	return err
}

// ErrUnreadable means that ACLs do not allow the run to read a topic that it must verify.
var ErrUnreadable = errors.New("the records could not be verified")

// IsDenied reports whether err is an authorization failure.
func IsDenied(err error) bool {
	for _, e := range []error{ErrUnreadable, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed,
		kerr.TransactionalIDAuthorizationFailed, kerr.ClusterAuthorizationFailed} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// ACLAdvice explains which ACLs a run needs.
func ACLAdvice(s client.Security) string {
	return fmt.Sprintf("a run creates, writes, reads and deletes its topics, and reads as its groups. This ACL allows that for all names that begin with loadscript-: "+
		"streambus acl create --allow %s --topic loadscript- --group loadscript- --transactional-id loadscript- --prefixed --operation all",
		cmp.Or(s.User, "USER"))
}

// IsGroupNotFound reports whether err means that the group does not exist.
func IsGroupNotFound(err error) bool { return errors.Is(err, kerr.GroupIDNotFound) }

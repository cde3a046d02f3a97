package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrUnreachable reports that no broker responds.
var ErrUnreachable = errors.New("no broker is reachable")

// ErrUnsupported reports that the cluster does not support a request, or not in the version that the call needs.
var ErrUnsupported = errors.New("the cluster does not support this request")

// advice says what to do about each Kafka error code.
var advice = map[error]string{
	kerr.UnknownTopicOrPartition:            "`streambus topic list` lists the topics",
	kerr.UnknownTopicID:                     "the topic was deleted meanwhile; `streambus topic list` lists the topics",
	kerr.TopicAlreadyExists:                 "choose another name, or pass --if-not-exists",
	kerr.InvalidTopicException:              "a name has 1 to 249 letters, digits, '.', '_' or '-'; internal topics cannot be changed",
	kerr.InvalidPartitions:                  "partitions can be added, never removed",
	kerr.InvalidReplicationFactor:           "the replication factor cannot exceed the number of brokers; `streambus cluster info` lists them",
	kerr.InvalidConfig:                      "check the names and values; `streambus config get --all` lists the known settings",
	kerr.PolicyViolation:                    "a cluster policy forbids it",
	kerr.NonEmptyGroup:                      "stop the group's members first; `streambus group describe GROUP` lists them",
	kerr.UnknownMemberID:                    "the group has members; stop them first (`streambus group describe GROUP` lists them)",
	kerr.IllegalGeneration:                  "the group has members; stop them first (`streambus group describe GROUP` lists them)",
	kerr.RebalanceInProgress:                "the group has members; stop them first (`streambus group describe GROUP` lists them)",
	kerr.GroupSubscribedToTopic:             "the group is subscribed to the topic; stop its members first",
	kerr.GroupIDNotFound:                    "`streambus group list` lists the groups",
	kerr.OffsetOutOfRange:                   "`streambus topic describe TOPIC` shows each partition's start and end offsets",
	kerr.SecurityDisabled:                   "the cluster has no authorizer, so it allows every request",
	kerr.ClusterAuthorizationFailed:         "authenticate as an authorized user (--sasl-user), or ask an administrator for an ACL: the broker's log has the command that creates it",
	kerr.TopicAuthorizationFailed:           "authenticate as an authorized user (--sasl-user), or ask an administrator for an ACL: the broker's log has the command that creates it",
	kerr.GroupAuthorizationFailed:           "authenticate as an authorized user (--sasl-user), or ask an administrator for an ACL: the broker's log has the command that creates it",
	kerr.SaslAuthenticationFailed:           "check --sasl-mechanism, --sasl-user and the password",
	kerr.UnsupportedSaslMechanism:           "choose another --sasl-mechanism",
	kerr.IllegalSaslState:                   client.NoSASLAdvice,
	kerr.CoordinatorNotAvailable:            "retry in a moment",
	kerr.NotCoordinator:                     "retry in a moment",
	kerr.CoordinatorLoadInProgress:          "retry in a moment",
	kerr.LeaderNotAvailable:                 "retry in a moment; if the error persists, `streambus cluster` shows which brokers are down",
	kerr.NotController:                      "retry in a moment; if the error persists, `streambus cluster` shows which brokers are down",
	kerr.KafkaStorageError:                  "the broker's disk is full or has failed, it is out of file descriptors, or the partition is corrupt; check its log and /readyz",
	kerr.MessageTooLarge:                    "send smaller records, or raise the topic's max.message.bytes",
	kerr.ThrottlingQuotaExceeded:            "the quota is exceeded; retry later",
	kerr.TopicDeletionDisabled:              "topic deletion is disabled on the cluster",
	kerr.TransactionalIDAuthorizationFailed: "authenticate as an authorized user, or ask an administrator for an ACL; the cluster may also have transactions disabled",
}

// selfEvident are the codes whose names need no further description.
var selfEvident = []*kerr.Error{kerr.UnknownTopicOrPartition, kerr.TopicAlreadyExists, kerr.GroupIDNotFound, kerr.NonEmptyGroup}

// genericAdvice are the codes whose advice is shown only if the broker sent no message.
var genericAdvice = []*kerr.Error{kerr.InvalidTopicException, kerr.InvalidConfig, kerr.KafkaStorageError,
	kerr.PolicyViolation, kerr.SecurityDisabled, kerr.TopicDeletionDisabled}

// explain wraps err with the failed operation and with advice. After a connection has failed, it contacts the cluster
// again, to find out whether an advertised address is at fault.
func (c *Client) explain(what string, err error) error {
	if err == nil {
		return nil
	}
	explained := c.advise(what, err)
	if !client.ConnectionFailed(err) || errors.Is(err, context.Canceled) {
		return explained
	}
	wrong := c.misadvertised()
	if wrong == nil {
		return explained
	}
	if !strings.Contains(err.Error(), wrong.Cause.Error()) {
		what += ": " + err.Error()
	}
	return advised{explained, fmt.Sprintf("%s: %v%s", what, wrong, tlsHint(wrong.Cause))}
}

// misadvertised returns the first advertised address that fails, or nil. Options.Dial uses no such address.
func (c *Client) misadvertised() *client.AdvertisedError {
	if c.o.Dial != nil {
		return nil
	}
	wrong, _ := errors.AsType[*client.AdvertisedError](client.CheckAdvertised(context.Background(), c.o.Brokers, c.opts...))
	return wrong
}

// advise explains err by its kind alone.
func (c *Client) advise(what string, err error) error {
	brokers := strings.Join(c.o.Brokers, ",")
	if c.o.Dial != nil {
		brokers = c.o.Via
	}
	var code *kerr.Error
	var network *net.OpError
	switch text := err.Error(); {
	case errors.Is(err, client.ErrNoCredentials): // it has its own advice
	case errors.Is(err, kerr.SaslAuthenticationFailed) && c.o.file != nil && c.o.file.Source != "":
		return fmt.Errorf("%s: %w", what, advised{err, strings.TrimSuffix(text, ".") + "; " + c.o.file.CredentialsAdvice()})
	case errors.As(err, &code):
		return fmt.Errorf("%s: %w", what, withAdvice(code, err))
	case client.Unsupported(err):
		return fmt.Errorf("%s: %w (%s); `streambus cluster api-versions` lists the supported requests", what, ErrUnsupported, text)
	case strings.Contains(text, "controller broker is not available"): // franz-go has no sentinel error for this
		return fmt.Errorf("%s: %w", what,
			advised{err, "the cluster has no active controller; `streambus cluster` shows which brokers are down"})
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("%s: %w", what, advised{err, "interrupted"})
	case c.o.Dial != nil && errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%s: %w at %s (%w): only the broker's OS user may use the admin socket; run as that user, or connect with --bootstrap-server and --sasl-user",
			what, ErrUnreachable, c.o.Via, err)
	case c.o.Dial != nil && errors.As(err, &network):
		return fmt.Errorf("%s: %w at %s (%w): is a broker running on this data directory? If so, its log says what it waits for",
			what, ErrUnreachable, c.o.Via, err)
	case strings.Contains(text, "the beginning of an HTTP response"): // franz-go has no sentinel error for this
		return fmt.Errorf("%s: %w at %s: that port speaks HTTP, like a broker's http.listeners; use the port of a Kafka listener, usually 9092",
			what, ErrUnreachable, brokers)
	case strings.Contains(text, "tls: "), strings.Contains(text, "x509: "):
		return fmt.Errorf("%s: %w", what, advised{err, text + tlsHint(err)})
	// franz-go redials at the deadline
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		if len(c.kgo.DiscoveredBrokers()) > 0 { // the cluster has responded before
			return fmt.Errorf("%s: %w", what, advised{errors.Join(ErrUnreachable, err), fmt.Sprintf(
				"the request timed out after %v, and a change may still take effect: a broker is slow or down (see `streambus cluster`); "+
					"raise --timeout to wait longer", c.o.Timeout)})
		}
		return fmt.Errorf("%s: %w within %v at %s: the broker is down, overloaded or waiting for other brokers (check its log and /readyz), or this is not a Kafka listener; raise --timeout to wait longer",
			what, ErrUnreachable, c.o.Timeout, brokers)
	// the bootstrap broker responded, but another one did not
	case errors.As(err, &network) && len(c.kgo.DiscoveredBrokers()) > 0:
		return fmt.Errorf("%s: %w", what,
			advised{errors.Join(ErrUnreachable, err),
				fmt.Sprintf("a required broker is unreachable (%v); `streambus cluster` shows which brokers are down", err)})
	case errors.Is(err, syscall.ECONNREFUSED), errors.As(err, &network):
		return fmt.Errorf("%s: %w at %s (%w): is the broker running, and is this its address? Set the address with --bootstrap-server HOST:PORT",
			what, ErrUnreachable, brokers, err)
	case c.o.Dial != nil && errors.Is(err, io.EOF):
		return fmt.Errorf("%s: %w at %s: the broker closed the connection; its log gives the reason", what, ErrUnreachable, brokers)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%s: %w at %s: the broker closed the connection; possible causes are missing TLS or SASL authentication, TLS on a plaintext listener, a wrong password (see --tls, --sasl-mechanism), or the max.connections limit",
			what, ErrUnreachable, brokers)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// tlsHint returns advice for a failed TLS handshake.
func tlsHint(err error) string {
	var record tls.RecordHeaderError
	var authority x509.UnknownAuthorityError
	var host x509.HostnameError
	switch text := err.Error(); {
	case errors.As(err, &authority):
		return "; pass the certificate of the broker's CA with --tls-ca, or in the trust store of --command-config"
	case errors.As(err, &host):
		return "; " + client.HostAdvice(host)
	case errors.As(err, &record):
		return "; this listener does not use TLS: omit --tls, or use the port of a TLS listener"
	case strings.Contains(text, "remote error"):
		return "; the broker requires a trusted client certificate: pass --tls-cert and --tls-key, or a key store in --command-config"
	}
	return ""
}

// withAdvice adds the advice for a code to err, without repeating information.
func withAdvice(code *kerr.Error, err error) error {
	text := strings.TrimSuffix(err.Error(), ".")
	if slices.Contains(selfEvident, code) {
		text = code.Message
	}
	what := advice[code]
	if what == "" || slices.Contains(genericAdvice, code) && errors.As(err, new(kafka.BrokerError)) {
		return advised{err, text}
	}
	return advised{err, text + "; " + what}
}

// advised replaces the text of an error, usually to add advice.
type advised struct {
	err  error
	text string
}

func (a advised) Error() string { return a.text }
func (a advised) Unwrap() error { return a.err }

// responseError converts the error code and message of a response to an error. It returns nil for code 0.
func (c *Client) responseError(what string, code int16, message *string) error {
	return c.explain(what, kafka.Error(code, message))
}

// kadmError is like responseError for an error and message from kadm.
func (c *Client) kadmError(what string, err error, message string) error {
	if code, ok := errors.AsType[*kerr.Error](err); ok && message != "" {
		err = kafka.Error(code.Code, &message)
	}
	return c.explain(what, err)
}

func deref[T any](p *T, none T) T {
	if p == nil {
		return none
	}
	return *p
}

// IsUnknownTopic reports whether an error says that a topic does not exist.
func IsUnknownTopic(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) }

// IsUnknownGroup reports whether an error says that a group does not exist.
func IsUnknownGroup(err error) bool { return errors.Is(err, kerr.GroupIDNotFound) }

// IsDenied reports whether an error says that the ACLs refused a call.
func IsDenied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed)
}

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

	"github.com/twmb/franz-go/pkg/kerr"
)

// ErrUnreachable: no broker answers.
var ErrUnreachable = errors.New("no broker answers")

// ErrUnserved: the cluster does not know the request, or not in a version that says what is meant.
var ErrUnserved = errors.New("the cluster does not serve this")

// advice is what to do about what a broker says.
var advice = map[error]string{
	kerr.UnknownTopicOrPartition:            "`streambus topic list` shows the topics that there are",
	kerr.UnknownTopicID:                     "the topic was deleted meanwhile; `streambus topic list` shows those that there are",
	kerr.TopicAlreadyExists:                 "choose another name, or leave it as it is with --if-not-exists",
	kerr.InvalidTopicException:              "a name has 1 to 249 letters, digits, '.', '_' or '-'; the cluster's own topics cannot be changed",
	kerr.InvalidPartitions:                  "partitions can be added, never removed",
	kerr.InvalidReplicationFactor:           "give a replication factor of at most the number of brokers; `streambus cluster info` lists them",
	kerr.InvalidConfig:                      "look at the names and values; `streambus config get --all` shows those that are known",
	kerr.PolicyViolation:                    "the cluster's administrator forbids it",
	kerr.NonEmptyGroup:                      "stop the group's members first; `streambus group describe GROUP` lists them",
	kerr.UnknownMemberID:                    "the group has members; stop them first (`streambus group describe GROUP` lists them)",
	kerr.IllegalGeneration:                  "the group has members; stop them first (`streambus group describe GROUP` lists them)",
	kerr.RebalanceInProgress:                "the group has members; stop them first (`streambus group describe GROUP` lists them)",
	kerr.GroupSubscribedToTopic:             "the group reads the topic; stop its members first",
	kerr.GroupIDNotFound:                    "`streambus group list` shows the groups that there are",
	kerr.OffsetOutOfRange:                   "`streambus topic describe TOPIC` shows where each partition begins and ends",
	kerr.SecurityDisabled:                   "access rules do not count there: everybody may do everything",
	kerr.ClusterAuthorizationFailed:         "log in as a user that may (--sasl-user), or ask an administrator for an access rule: the broker's log has the command that makes it",
	kerr.TopicAuthorizationFailed:           "log in as a user that may (--sasl-user), or ask an administrator for an access rule: the broker's log has the command that makes it",
	kerr.GroupAuthorizationFailed:           "log in as a user that may (--sasl-user), or ask an administrator for an access rule: the broker's log has the command that makes it",
	kerr.SaslAuthenticationFailed:           "look at --sasl-mechanism, --sasl-user and the password",
	kerr.UnsupportedSaslMechanism:           "choose another --sasl-mechanism",
	kerr.CoordinatorNotAvailable:            "try again in a moment",
	kerr.NotCoordinator:                     "try again in a moment",
	kerr.CoordinatorLoadInProgress:          "try again in a moment",
	kerr.LeaderNotAvailable:                 "try again in a moment; if it stays so, `streambus cluster` says who is missing",
	kerr.NotController:                      "try again in a moment; if it stays so, `streambus cluster` says who is missing",
	kerr.KafkaStorageError:                  "the broker's disk is full or has failed, it has no file descriptor left, or the partition is damaged: its log and /readyz say which",
	kerr.MessageTooLarge:                    "send smaller records, or raise max.message.bytes of the topic",
	kerr.ThrottlingQuotaExceeded:            "the cluster's quota is used up; try again later",
	kerr.TopicDeletionDisabled:              "the cluster is set to delete no topics",
	kerr.TransactionalIDAuthorizationFailed: "log in as a user that may, or ask an administrator for an access rule; or the cluster serves no transactions",
}

// selfEvident are the codes whose names say all that a description of them, or the broker's words, would say again.
var selfEvident = []*kerr.Error{kerr.UnknownTopicOrPartition, kerr.TopicAlreadyExists, kerr.GroupIDNotFound, kerr.NonEmptyGroup}

// general are the codes whose advice is for brokers that say nothing themselves.
var general = []*kerr.Error{kerr.InvalidTopicException, kerr.InvalidConfig, kerr.KafkaStorageError, kerr.PolicyViolation, kerr.SecurityDisabled}

// explain says of an error what was being done, and what to do.
func (c *Client) explain(what string, err error) error {
	if err == nil {
		return nil
	}
	brokers := strings.Join(c.o.Brokers, ",")
	if c.o.Dial != nil {
		brokers = c.o.Via
	}
	var code *kerr.Error
	var network *net.OpError
	switch text := err.Error(); {
	case errors.As(err, &code):
		return fmt.Errorf("%s: %w", what, coded(code, err))
	case unserved(err):
		return fmt.Errorf("%s: %w (%s); `streambus cluster api-versions` lists what it does", what, ErrUnserved, text)
	case strings.Contains(text, "controller broker is not available"): // franz-go has no error of its own for it
		return fmt.Errorf("%s: %w", what, advised{err, "nobody controls the cluster at the moment; `streambus cluster` says who is missing"})
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("%s: %w", what, advised{err, "interrupted"})
	case c.o.Dial != nil && errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%s: %w at %s (%w): only the user that runs the broker may come by its data directory; be that user, or name the broker's address and log in (--bootstrap-server, --sasl-user)",
			what, ErrUnreachable, c.o.Via, err)
	case c.o.Dial != nil && errors.As(err, &network):
		return fmt.Errorf("%s: %w at %s (%w): is a broker running on this data directory?", what, ErrUnreachable, c.o.Via, err)
	case strings.Contains(text, "the beginning of an HTTP response"): // franz-go has words for it, and no error
		return fmt.Errorf("%s: %w at %s: HTTP is spoken there, as at a broker's http.listeners; name the port of one of its listeners, 9092 as a rule", what, ErrUnreachable, brokers)
	case strings.Contains(text, "tls: "), strings.Contains(text, "x509: "):
		return fmt.Errorf("%s: %w", what, advised{err, text + hintOfTLS(err)})
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout(): // franz-go dials once more when the time is up
		return fmt.Errorf("%s: %w within %v, from %s: it cannot be reached, is busy, or waits for other brokers, as its log and /readyz say, or is no Kafka broker; wait longer with --timeout", what, ErrUnreachable, c.o.Timeout, brokers)
	case errors.As(err, &network) && len(c.kgo.DiscoveredBrokers()) > 0: // one has answered, and named this one
		return fmt.Errorf("%s: %w", what, advised{errors.Join(ErrUnreachable, err), fmt.Sprintf("a broker that is needed for it does not answer (%v); `streambus cluster` says who is away; one that is here must be reachable by its advertised.listeners", err)})
	case errors.Is(err, syscall.ECONNREFUSED), errors.As(err, &network):
		return fmt.Errorf("%s: %w at %s (%w): is the broker running, and is this its address? Name another with --bootstrap-server HOST:PORT", what, ErrUnreachable, brokers, err)
	case c.o.Dial != nil && errors.Is(err, io.EOF):
		return fmt.Errorf("%s: %w at %s: it closed the connection, and its log says why", what, ErrUnreachable, brokers)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%s: %w at %s: the connection was closed, as is done to who comes without TLS or a login where they are wanted, with TLS where there is none, with a wrong password (--tls, --sasl-mechanism), or when max.connections are open", what, ErrUnreachable, brokers)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// hintOfTLS is what helps where TLS does not come about.
func hintOfTLS(err error) string {
	var record tls.RecordHeaderError
	var authority x509.UnknownAuthorityError
	var host x509.HostnameError
	switch text := err.Error(); {
	case errors.As(err, &authority):
		return "; name the file with the certificates of who signed the broker's: --tls-ca"
	case errors.As(err, &host) && host.Certificate != nil && !hasSAN(host.Certificate):
		return fmt.Sprintf("; the certificate has no subjectAltName: --tls-allow-cn accepts its common name, %q", host.Certificate.Subject.CommonName)
	case errors.As(err, &host):
		return "; connect by a name that the certificate has, or say which it must have: --tls-server-name"
	case errors.As(err, &record):
		return "; there is no TLS at this address: leave --tls away, or name the port of a listener with TLS"
	case strings.Contains(text, "remote error"):
		return "; the broker wants a client's certificate that it trusts: --tls-cert, --tls-key"
	}
	return ""
}

// unserved says that it is the cluster that does not know a request; franz-go has only words for it.
func unserved(err error) bool {
	text := err.Error()
	return strings.Contains(text, "request key is unknown") || strings.Contains(text, "broker is too old") || strings.Contains(text, "is not supported")
}

// passes says that another try may help: the cluster serves the request, and has not refused it for good.
func passes(err error) bool {
	var code *kerr.Error
	return !unserved(err) && (!errors.As(err, &code) || code.Retriable)
}

// coded adds the advice to a code. Nothing is said twice.
func coded(code *kerr.Error, err error) error {
	text := strings.TrimSuffix(err.Error(), ".")
	if slices.Contains(selfEvident, code) {
		text = code.Message
	}
	what := advice[code]
	if what == "" || slices.Contains(general, code) && errors.As(err, new(advised)) {
		return advised{err, text}
	}
	return advised{err, text + "; " + what}
}

// advised is an error with what to do about it.
type advised struct {
	err  error
	text string
}

func (a advised) Error() string { return a.text }
func (a advised) Unwrap() error { return a.err }

// refusal is the error for a code and the broker's words in an answer; nil where there is none.
func (c *Client) refusal(what string, code int16, words *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil {
		return nil
	}
	return c.refused(what, err, deref(words, ""))
}

// refused is the same for kadm's way to say it.
func (c *Client) refused(what string, err error, words string) error {
	return c.explain(what, said(err, words))
}

// said is err with the broker's own words in place of the description that every client has of its code. They are about this case, and
// both together say most things twice.
func said(err error, words string) error {
	var code *kerr.Error
	if !errors.As(err, &code) || words == "" {
		return err
	}
	return advised{err, code.Message + ": " + words}
}

func deref[T any](p *T, none T) T {
	if p == nil {
		return none
	}
	return *p
}

package broker

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/authn/jwks"
	"github.com/streambus/streambus/broker/internal/certs"
	"github.com/streambus/streambus/broker/internal/config"
)

// Describe says in a line for each listener of a configuration where it is, what is spoken there, how clients show who they are, and what they
// are told. It reads the files that the settings name and opens no port. Warnings are those that a start would log; the error is a
// file that would stop the start.
func Describe(c *config.Config) (lines, warnings []string, err error) {
	for _, l := range c.Listeners() {
		spoken := "in the clear"
		if l.Protocol.TLS() {
			x, err := loadCertificate(c, l, hostTold(l), time.Now)
			if err != nil {
				return nil, nil, err
			}
			id := x.keeper.Identity()
			spoken = fmt.Sprintf("TLS, with a certificate for %s until %s", strings.Join(certs.Hosts(id.Certificate.Leaf), ", "), id.Certificate.Leaf.NotAfter.UTC().Format(time.DateOnly))
			warnings = append(warnings, id.Warnings...)
			if l.Brokers {
				if warning := admissionWarning(c, l, x, c.Value(allowedHostsKey), nil); warning != "" {
					warnings = append(warnings, warning)
				}
			}
		}
		port := l.Advertised.Port
		if port == 0 {
			port = l.Bind.Port
		}
		told := "clients"
		if l.Brokers {
			told = "other brokers"
		}
		lines = append(lines, fmt.Sprintf("listener %s: %s, %s; %s; %s are told %s",
			l.Name, l.Bind.Addr(), spoken, knows(c, l), told, net.JoinHostPort(hostTold(l), strconv.Itoa(port))))
	}
	more, err := checkFiles(c)
	if err != nil {
		return nil, nil, err
	}
	return lines, append(warnings, more...), nil
}

// checkFiles reads the files that a start reads, other than the certificates of the Kafka listeners.
func checkFiles(c *config.Config) (warnings []string, err error) {
	checks := []func(*config.Config) (string, error){checkBootstrapUsers}
	if e, on, _ := c.HTTP(); on {
		checks = append(checks, checkHTTPToken)
		if e.Name == "HTTPS" {
			_, err = loadCertificate(c, config.Listener{Name: httpName, Protocol: config.SASLSSL}, "", time.Now)
		}
	}
	for _, l := range c.Listeners() {
		if c.UsesOAuth(l) {
			o, failed := jwksOptions(c, l)
			err = errors.Join(err, failed)
			warnings = append(warnings, jwks.CheckFile(o.URL)...)
		}
	}
	for _, check := range checks {
		warning, failed := check(c)
		if err = errors.Join(err, failed); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings, err
}

// knows says how a listener's clients show who they are.
func knows(c *config.Config, l config.Listener) string {
	switch {
	case l.Brokers && l.Protocol.TLS():
		hosts := append(brokerHosts(c, c.Value(allowedHostsKey), nil), hostTold(l))
		slices.Sort(hosts)
		return "for brokers, whose certificates must have this one's subject, belong to a super user, or be valid for " +
			"a registered broker or for " + strings.Join(slices.Compact(hosts), ", ")
	case l.Brokers:
		return "for brokers, and whoever comes there is taken for one"
	case l.Protocol.SASL():
		return "clients log in by " + strings.Join(c.For(l.Name, "sasl.enabled.mechanisms").Items, ", ")
	case l.Protocol.TLS() && c.ClientAuth(l) == "required":
		return "clients show a certificate"
	case l.Protocol.TLS() && c.ClientAuth(l) == "requested":
		return "clients may show a certificate"
	}
	return "nobody is asked who he is"
}

// AdminCertificate is the name of the certificate whose owner may do everything by SecureConfig.
const AdminCertificate = "admin"

// SecureConfig is a configuration with the certificates that `streambus tls init` has put into dir, an absolute path, for clients that reach the
// broker by hosts. They log in, or show certificates.
func SecureConfig(dir string, hosts []string, certificates bool) string {
	var out strings.Builder
	out.WriteString("# `streambus config check` says what this means, `streambus config docs` explains each setting.\n")
	protocol := config.SASLSSL
	if certificates {
		protocol = config.SSL
	}
	if len(hosts) == 0 {
		fmt.Fprintf(&out, "listeners: %s://127.0.0.1:9093\n", protocol)
	} else {
		fmt.Fprintf(&out, "listeners: %s://:9093\nadvertised.listeners: %s://%s\n", protocol, protocol, net.JoinHostPort(hosts[0], "9093"))
	}
	fmt.Fprintf(&out, "tls.cert.file: %q\ntls.key.file: %q\n", filepath.Join(dir, certs.ServerFile), filepath.Join(dir, certs.ServerKeyFile))
	if certificates {
		fmt.Fprintf(&out, "ssl.client.auth: required # `streambus tls client NAME` makes a client's certificate\ntls.ca.file: %q\n", filepath.Join(dir, certs.CAFile))
		fmt.Fprintf(&out, "super.users: User:CN=%s # may do everything; the others what `streambus acl create` allows\n", AdminCertificate)
	}
	return out.String()
}

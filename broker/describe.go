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

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/security/jwks"
	"github.com/streambus/streambus/broker/internal/server/listenertls"
)

// Describe returns one line for each listener of a configuration: its address, encryption, authentication and
// advertised address. It reads the files that the settings name, but opens no port. The warnings are those that startup
// would log; the error is one that would prevent startup.
func Describe(c *config.Config) (lines, warnings []string, err error) {
	for _, l := range c.Listeners() {
		encryption := "plaintext"
		if l.Protocol.TLS() {
			x, err := listenertls.Load(c, l, l.AdvertisedHost(), time.Now)
			if err != nil {
				return nil, nil, err
			}
			id := x.Reloader.Identity()
			encryption = fmt.Sprintf("TLS, with a certificate for %s until %s",
				strings.Join(certs.Hosts(id.Certificate.Leaf), ", "), id.Certificate.Leaf.NotAfter.UTC().Format(time.DateOnly))
			warnings = append(warnings, id.Warnings...)
			if l.InterBroker {
				if warning := listenertls.AdmissionWarning(c, l, x, c.Value(listenertls.AllowedHostsKey), nil); warning != "" {
					warnings = append(warnings, warning)
				}
			}
		}
		port := l.Advertised.Port
		if port == 0 {
			port = l.Bind.Port
		}
		audience := "clients"
		if l.InterBroker {
			audience = "other brokers"
		}
		lines = append(lines, fmt.Sprintf("listener %s: %s, %s; %s; advertised to %s as %s",
			l.Name, l.Bind.Addr(), encryption, describeAuthentication(c, l), audience,
			net.JoinHostPort(l.AdvertisedHost(), strconv.Itoa(port))))
	}
	more, err := checkFiles(c)
	if err != nil {
		return nil, nil, err
	}
	return lines, append(warnings, more...), nil
}

// checkFiles reads the files that startup reads, other than the certificates of the Kafka listeners.
func checkFiles(c *config.Config) (warnings []string, err error) {
	checks := []func(*config.Config) (string, error){checkBootstrapUsers}
	if e, on, _ := c.HTTP(); on {
		checks = append(checks, checkHTTPToken)
		if e.Name == "HTTPS" {
			_, err = listenertls.Load(c, config.Listener{Name: listenertls.HTTPName, Protocol: config.SASLSSL}, "", time.Now)
		}
	}
	if e, on, _ := c.Web(); on && e.Name == "HTTPS" && err == nil {
		_, err = listenertls.Load(c, listenertls.Web, "", time.Now)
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
		err = errors.Join(err, failed)
		if warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings, err
}

// describeAuthentication describes how a listener authenticates its clients.
func describeAuthentication(c *config.Config, l config.Listener) string {
	switch {
	case l.InterBroker && l.Protocol.TLS():
		hosts := append(listenertls.BrokerHosts(c, c.Value(listenertls.AllowedHostsKey), nil), l.AdvertisedHost())
		slices.Sort(hosts)
		return "inter-broker: certificates must have this one's subject, belong to a super user, or be valid for " +
			"a registered broker or for " + strings.Join(slices.Compact(hosts), ", ")
	case l.InterBroker:
		return "inter-broker, without authentication: every connection is trusted as a broker"
	case l.Protocol.SASL():
		return "SASL authentication with " + strings.Join(c.For(l.Name, "sasl.enabled.mechanisms").Items, ", ")
	case l.Protocol.TLS() && c.ClientAuth(l) == "required":
		return "client certificate required"
	case l.Protocol.TLS() && c.ClientAuth(l) == "requested":
		return "client certificate optional"
	}
	return "no authentication"
}

// AdminCertificate is the common name of the client certificate that SecureConfig makes a super user.
const AdminCertificate = "admin"

// SecureConfig returns a configuration that uses the certificates from `streambus tls init` in dir, an absolute path,
// and advertises the first of hosts. Clients authenticate with mTLS if certificates is set, and otherwise with SASL.
func SecureConfig(dir string, hosts []string, certificates bool) string {
	var out strings.Builder
	out.WriteString("# `streambus config check` validates this file; `streambus config docs` explains each setting.\n")
	protocol := config.SASLSSL
	if certificates {
		protocol = config.SSL
	}
	if len(hosts) == 0 {
		fmt.Fprintf(&out, "listeners: %s://127.0.0.1:9093\n", protocol)
	} else {
		fmt.Fprintf(&out, "listeners: %s://:9093\nadvertised.listeners: %s://%s\n", protocol, protocol, net.JoinHostPort(hosts[0], "9093"))
	}
	fmt.Fprintf(&out, "tls.cert.file: %q\ntls.key.file: %q\n", filepath.Join(dir, certs.ServerFile),
		filepath.Join(dir, certs.ServerKeyFile))
	if certificates {
		fmt.Fprintf(&out, "ssl.client.auth: required # `streambus tls client NAME` issues a client certificate\ntls.ca.file: %q\n",
			filepath.Join(dir, certs.CAFile))
		fmt.Fprintf(&out, "super.users: User:CN=%s # other principals need ACLs: `streambus acl create`\n", AdminCertificate)
	}
	return out.String()
}

package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"testing"
	"time"
)

func TestPeersAdmitBrokersOnly(t *testing.T) {
	issue := func(subject pkix.Name, use x509.ExtKeyUsage, hosts ...string) *x509.Certificate {
		template := &x509.Certificate{Subject: subject, ExtKeyUsage: []x509.ExtKeyUsage{use}, NotAfter: time.Now()}
		addHosts(template, hosts)
		p, err := newPair(template, nil, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return p.cert
	}
	server := func(name string, hosts ...string) *x509.Certificate {
		return issue(pkix.Name{CommonName: name}, x509.ExtKeyUsageServerAuth, hosts...)
	}
	mapping, err := ParseRules("RULE:CN=(ops)/$1/,DEFAULT")
	if err != nil {
		t.Fatal(err)
	}
	own, dialed := server("kafka", "kafka-1.example", "localhost"), server("controller", "controller.example")
	peers := Peers{
		Own:        func() *x509.Certificate { return own },
		Hosts:      func() []string { return []string{"kafka-2.example", "10.0.0.3", "*.brokers.example"} },
		SuperUsers: []string{"User:CN=broker", "User:ops"}, Mapping: mapping,
	}
	peers.Dialed(dialed)
	for name, leaf := range map[string]*x509.Certificate{
		"shared certificate": own,
		"same subject":       server("kafka", "kafka-4.example"),
		"broker host":        server("b", "KAFKA-2.example"),
		"broker address":     server("b", "10.0.0.3"),
		"allowed domain":     server("b", "b.brokers.example"),
		"super user":         server("broker"),
		"mapped super user":  server("ops"),
		"dialed":             dialed,
	} {
		if err := peers.Admit(leaf); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, leaf := range map[string]*x509.Certificate{
		"application":                  server("alice", "alice.apps.example"),
		"shares the name localhost":    server("alice", "localhost"),
		"broker host as common name":   server("kafka-2.example"),
		"below the allowed domain":     server("alice", "a.b.brokers.example", "brokers.example", "a.notbrokers.example"),
		"client with the same subject": issue(own.Subject, x509.ExtKeyUsageClientAuth),
		"client that is a super user":  issue(pkix.Name{CommonName: "broker"}, x509.ExtKeyUsageClientAuth),
	} {
		if err := peers.Admit(leaf); !errors.Is(err, ErrNotBroker) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, subject := range []pkix.Name{{}, {Organization: []string{"Example"}}} {
		own = issue(subject, x509.ExtKeyUsageServerAuth, "kafka-1.example")
		if peers.Admit(own) != nil || peers.Admit(issue(subject, x509.ExtKeyUsageServerAuth, "alice.apps.example")) == nil {
			t.Errorf("with the subject %q, only the key may identify a broker", subject)
		}
	}
}

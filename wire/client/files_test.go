package client

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// fileCase is a case of testdata/files.txt.
type fileCase struct {
	name, refusal    string
	connects         []string
	java, librdkafka string // the file for each client
}

// byName advertises a listener as localhost, which is the name in the servers' certificates.
type byName struct{ net.Listener }

func (l byName) Addr() net.Addr  { return l }
func (l byName) Network() string { return "tcp" }
func (l byName) String() string {
	return strings.Replace(l.Listener.Addr().String(), "127.0.0.1", "localhost", 1)
}

// fakeCluster starts a cluster, with TLS if it has a certificate, and returns the properties that lead to it.
func fakeCluster(t *testing.T, certificate string, auth tls.ClientAuthType) string {
	protocol := "SSL"
	options := []kfake.Opt{kfake.NumBrokers(1), kfake.ListenFn(func(string, string) (net.Listener, error) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil || certificate == "" {
			return l, err
		}
		c, err := TLSFiles{CA: "testdata/ca.pem", Cert: "testdata/" + certificate, Key: "testdata/server.key"}.Load()
		if err != nil {
			return nil, err
		}
		c.ClientCAs, c.ClientAuth = c.RootCAs, auth
		return byName{tls.NewListener(l, c)}, nil
	})}
	if certificate == "" {
		protocol, options = "SASL_PLAINTEXT", append(options, kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "a-secret"))
	}
	cluster, err := kfake.NewCluster(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=%s\n", cluster.ListenAddrs()[0], protocol)
}

// fileCases starts the servers, and returns the cases.
func fileCases(t *testing.T) (cases []fileCase) {
	servers := map[string]string{
		"tls":       fakeCluster(t, "server.pem", tls.NoClientCert),
		"addressed": fakeCluster(t, "addressed.pem", tls.NoClientCert),
		"mutual": fakeCluster(t, "server.pem", tls.RequireAndVerifyClientCert) +
			"ssl.ca.location=testdata/ca.pem\njava: ssl.truststore.location=testdata/cacerts\n",
		"sasl": fakeCluster(t, "", tls.NoClientCert),
	}
	b, err := os.ReadFile("testdata/files.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(string(b), "\n\n")[1:] {
		title, body, _ := strings.Cut(block, "\n")
		head := strings.SplitN(title, " ", 3)
		c := fileCase{name: head[2], connects: strings.Split(head[1], ",")}
		for line := range strings.Lines(servers[head[0]] + body + "\n") {
			if refusal, ok := strings.CutPrefix(line, "refused: "); ok {
				c.refusal = strings.TrimSpace(refusal)
			} else if property, ok := strings.CutPrefix(line, "java: "); ok {
				c.java += property
			} else {
				c.librdkafka += line
				if !strings.HasPrefix(line, "ssl.ca.") {
					c.java += line
				}
			}
		}
		cases = append(cases, c)
	}
	return cases
}

func TestClientFiles(t *testing.T) {
	for _, c := range fileCases(t) {
		files := []string{c.librdkafka}
		if slices.Contains(c.connects, "java") {
			files = append(files, c.java)
		}
		for _, file := range slices.Compact(files) {
			p, s, err := secure(t, Credentials{}, file)
			if err == nil {
				var client *kgo.Client
				if client, err = kgo.NewClient(append(s.Opts(), kgo.SeedBrokers(p.Brokers(nil)...))...); err != nil {
					t.Fatal(err)
				}
				err = client.Ping(t.Context())
				client.Close()
			}
			if (err == nil) != slices.Contains(c.connects, "us") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%s: %v\n%s", c.name, err, file)
			}
		}
	}
}

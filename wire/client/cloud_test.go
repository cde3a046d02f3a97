package client

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

// firstMessage returns what a client sends first to authenticate. The host only enters a signature; nothing dials it.
func firstMessage(t *testing.T, lines ...string) (string, error) {
	t.Helper()
	p, s, err := secure(t, Credentials{}, lines...)
	if err != nil || p.Unused() != "" {
		t.Fatal(err, p.Unused())
	}
	_, message, err := s.custom.Authenticate(context.Background(), "broker.invalid:9098")
	if strings.Contains(fmt.Sprint(err), "-secret") {
		t.Errorf("a secret is shown: %v", err)
	}
	return string(message), err
}

func tempFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOAuthClientCredentials(t *testing.T) {
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch id, secret, _ := r.BasicAuth(); {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/token", http.StatusTemporaryRedirect)
		case id != "app" || secret != "a-secret" || r.FormValue("grant_type") != "client_credentials":
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprintf(w, `{"error": "invalid_client", "error_description": %q}`, r.FormValue("client_secret"))
		default:
			fmt.Fprintf(w, `{"access_token": "for-%s", "expires_in": 300}`, r.FormValue("scope"))
		}
	}))
	defer provider.Close()
	ca := tempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw})))
	endpoint := "sasl.oauthbearer.token.endpoint.url=" + provider.URL
	rdkafka := "sasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=app\nhttps.ca.location=" + ca + "\nsasl.oauthbearer.client.secret="

	for name, lines := range map[string][]string{
		"Java": {endpoint, "sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
			oauthLogin + `clientId="app" clientSecret="a-secret" scope="kafka" extension_logicalCluster="c1" ssl.truststore.location="` + ca + `";`},
		"librdkafka": {endpoint, rdkafka + "a-secret", "sasl.oauthbearer.scope=kafka", "sasl.oauthbearer.extensions=logicalCluster=c1"},
		"Strimzi": {oauthLogin + `oauth.client.id="app" oauth.client.secret="a-secret" oauth.scope="kafka" extension_logicalCluster="c1" ` +
			`oauth.token.endpoint.uri="` + provider.URL + `" oauth.ssl.truststore.location="` + ca + `";`},
		"token file": {"sasl.oauthbearer.token.endpoint.url=file://" + tempFile(t, "for-kafka\n"), oauthLogin + `extension_logicalCluster="c1";`},
	} {
		if got, err := firstMessage(t, append(lines, useOAuth)...); got != "n,,\x01auth=Bearer for-kafka\x01logicalCluster=c1\x01\x01" {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	for want, lines := range map[string][]string{
		"401 Unauthorized (invalid_client)": {endpoint + "/?key=b-secret", rdkafka + "wrong-secret"},
		"307 Temporary Redirect":            {endpoint + "/moved", rdkafka + "a-secret"},
		"unknown authority":                 {endpoint + "/?key=b-secret", strings.Replace(rdkafka, ca, "testdata/ca.pem", 1) + "a-secret"},
	} {
		if _, err := firstMessage(t, append(lines, useOAuth)...); !errors.Is(err, ErrNoCredentials) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// An identity provider may take a secret in only one form. After the first token, the client sends no other.
func TestOAuthSecretEncodings(t *testing.T) {
	const secret = "a+b/c=-secret"
	for name, accepts := range map[string]func(r *http.Request, basic string) bool{
		"unencoded": func(_ *http.Request, basic string) bool { return basic == secret },
		"encoded":   func(_ *http.Request, basic string) bool { return basic == url.QueryEscape(secret) },
		"body":      func(r *http.Request, _ string) bool { return r.FormValue("client_secret") == secret },
	} {
		var rejected atomic.Int32
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if _, basic, _ := r.BasicAuth(); !accepts(r, basic) {
				rejected.Add(1)
				w.WriteHeader(http.StatusUnauthorized)
			}
			fmt.Fprint(w, `{"access_token": "token"}`)
		}))
		fetch := fetchToken(clientcredentials.Config{TokenURL: provider.URL, ClientID: "app", ClientSecret: secret}, provider.Client())
		_, first := fetch(t.Context())
		rejected.Store(0)
		if _, second := fetch(t.Context()); first != nil || second != nil || rejected.Load() > 0 {
			t.Errorf("%s: %v, then %v after %d rejections", name, first, second, rejected.Load())
		}
		provider.Close()
	}
}

func TestTokenRefresh(t *testing.T) {
	var elapsed time.Duration
	requests, down, start := 0, false, time.Now()
	source := newTokenSource("provider", func() time.Time { return start.Add(elapsed) }, func(context.Context) (*oauth2.Token, error) {
		requests++
		if down {
			return nil, errors.New("down")
		}
		return &oauth2.Token{AccessToken: fmt.Sprint("token ", requests), Expiry: time.Now().Add(100 * time.Hour)}, nil
	})
	for _, step := range []struct {
		hour     time.Duration
		down     bool
		token    string
		requests int
	}{
		{0, false, "token 1", 1}, {79, false, "token 1", 1}, {81, false, "token 2", 2},
		{170, true, "token 2", 3}, {170, true, "token 2", 3}, // still valid, and not requested again at once
		{182, true, "", 4}, {183, false, "token 5", 5},
	} {
		elapsed, down = step.hour*time.Hour, step.down
		if got, err := source.token(context.Background()); got != step.token || requests != step.requests || (err != nil) != (got == "") {
			t.Errorf("%+v: got %q, %v after %d requests", step, got, err, requests)
		}
	}
}

func TestMSKIAM(t *testing.T) {
	var requests atomic.Int32
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, `{"AccessKeyId": "ROLE", "SecretAccessKey": "a-secret", "Token": "t", "Expiration": "2999-01-01T00:00:00Z"}`)
	}))
	defer role.Close()
	// The test sees none of the machine's credentials, and the only endpoint is the mock.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", role.URL)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", tempFile(t, "[load]\naws_access_key_id=PROFILE\naws_secret_access_key=a-secret\n"))
	t.Setenv("AWS_REGION", "test-1")

	expect := func(options, want string) {
		t.Helper()
		message, err := firstMessage(t, "security.protocol=SASL_SSL", "sasl.mechanism=AWS_MSK_IAM",
			"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler",
			"sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required "+options+";")
		if got := fmt.Sprint(message, err); !strings.Contains(got, want) || strings.Contains(got, "a-secret") {
			t.Errorf("%s: got %s, want %s", options, got, want)
		}
	}
	expect("", "set AWS_ACCESS_KEY_ID")
	t.Setenv("AWS_ACCESS_KEY_ID", "VARIABLE")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "a-secret")
	expect("", `"VARIABLE/`)
	expect("", "/test-1/kafka-cluster/aws4_request")
	expect(`awsProfileName="load"`, `"PROFILE/`)

	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL)
	expect(`awsProfileName="other"`, "under [other]") // never another identity than the named one
	if requests.Load() > 0 {
		t.Error("the role's credentials were requested without need")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	expect("", `"ROLE/`)
}

package client

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"
)

// loginModules are the JAAS login modules, without their package, that Java accepts for each mechanism.
var loginModules = map[string]string{"PLAIN": "PlainLoginModule", "SCRAM-SHA-256": "ScramLoginModule",
	"SCRAM-SHA-512": "ScramLoginModule", OAuthBearer: "OAuthBearerLoginModule", MSKIAM: "IAMLoginModule"}

// kerberos is Java's default mechanism, which files also name when they do not use SASL.
const kerberos = "GSSAPI"

// Credentials returns the file's SASL configuration, in which each of the flags overrides its property. The result has
// no TLS. It makes no request: tokens and AWS credentials are fetched when a connection authenticates.
func (p *Properties) Credentials(flags Credentials) (s Security, err error) {
	if !strings.HasPrefix(p.Take("security.protocol"), "SASL_") {
		p.ignoreGroup(SASL, "security.protocol does not use SASL")
		return flags.Load()
	}
	mechanism := strings.ToUpper(flags.Mechanism)
	if mechanism == "" && flags.TokenFile == "" {
		if mechanism = p.Take("sasl.mechanism"); mechanism == kerberos {
			return s, p.refuse("sasl.mechanism", "Kerberos is not supported: use one of %s, %s", strings.Join(Mechanisms, ", "), MSKIAM)
		}
	}
	byPassword := mechanism != OAuthBearer && mechanism != MSKIAM
	if flags.Mechanism == "" && !byPassword && flags.User != "" {
		mechanism, byPassword = "", true
		p.Ignore(byFlag, "sasl.mechanism")
	}
	complete := flags.TokenFile != "" || flags.User != "" && (flags.Password != "" || flags.PasswordFile != "")
	flags.Mechanism = mechanism
	if complete || mechanism != "" && loginModules[mechanism] == "" {
		p.ignoreGroup(SASL, byFlag)
		return flags.Load()
	}
	if mechanism == "" {
		return s, p.refuse("sasl.mechanism", "is required with SASL, because its default, GSSAPI, is not supported")
	}
	l, err := p.login(mechanism)
	if err != nil {
		return s, err
	}
	p.Take("sasl.client.callback.handler.class") // the table admits only the defaults
	p.Take("sasl.login.class")
	switch {
	case byPassword:
		s, err = p.password(l, flags)
	case flags.User != "" || flags.PasswordFile != "":
		err = fmt.Errorf("%s takes no user or password", mechanism)
	case mechanism == OAuthBearer:
		s, err = p.oauth(l)
	default:
		s = Security{Mechanism: MSKIAM, custom: mskIAM(l.take("awsProfileName"))}
	}
	if err == nil && len(l.options) > 0 {
		err = p.leftOptions(l, mechanism)
	}
	p.ignoreGroup(SASL, mechanism+" does not use it")
	s.Source = p.Path
	return s, err
}

// identityOptions begin the JAAS options with which Java would authenticate as another principal, or by another method.
var identityOptions = []string{"tokenauth", "awsRole", "oauth.username", "oauth.refresh.token", "oauth.access.token",
	"oauth.client.assertion", "ssl.keystore.", "oauth.ssl.keystore."}

// leftOptions reports the JAAS options that the mechanism has not taken. Java ignores those that it does not know. Their
// names are not shown, because a misplaced quote makes a name part of a secret.
func (p *Properties) leftOptions(l login, mechanism string) error {
	for _, prefix := range identityOptions {
		for name, value := range l.options {
			if strings.HasPrefix(name, prefix) && value != "" && !strings.EqualFold(value, "false") {
				return p.refuse("sasl.jaas.config", "options that begin with %s are not supported", prefix)
			}
		}
	}
	p.omit("sasl.jaas.config", fmt.Sprintf("the options that %s does not use (%d)", mechanism, len(l.options)))
	return nil
}

// login returns the JAAS configuration, which is empty if the file has none.
func (p *Properties) login(mechanism string) (login, error) {
	text := p.Take("sasl.jaas.config")
	if text == "" {
		return login{}, nil
	}
	l, err := parseJAAS(text)
	if err != nil {
		return l, p.refuse("sasl.jaas.config", "%v", err)
	}
	// Java takes a user and a password from either module.
	interchangeable := strings.NewReplacer("ScramLoginModule", "PlainLoginModule")
	if want := loginModules[mechanism]; interchangeable.Replace(l.module) != interchangeable.Replace(want) {
		return l, p.refuse("sasl.jaas.config", "%s needs the login module %s", mechanism, want)
	}
	l.take("serviceName", "debug") // only Kerberos uses them, but many files carry them along
	return l, nil
}

func (p *Properties) password(l login, flags Credentials) (Security, error) {
	user, password := cmp.Or(l.take("username"), p.Take("sasl.username")), cmp.Or(l.take("password"), p.Take("sasl.password"))
	if flags.User != "" {
		p.Ignore(byFlag, "sasl.username")
	}
	flags.User = cmp.Or(flags.User, user)
	if flags.Password == "" && flags.PasswordFile == "" {
		flags.Password = password
	} else {
		p.Ignore(byFlag, "sasl.password")
	}
	if flags.User == "" || flags.Password == "" && flags.PasswordFile == "" {
		return Security{}, p.refuse("sasl.mechanism",
			"%s needs username and password in sasl.jaas.config, or sasl.username and sasl.password", flags.Mechanism)
	}
	return flags.Load()
}

// CredentialsAdvice says what to check after a broker has rejected credentials from a properties file.
func (s Security) CredentialsAdvice() string {
	if s.Mechanism == MSKIAM {
		return "check the AWS credentials, and that their IAM policy allows kafka-cluster:Connect"
	}
	advice := "check sasl.mechanism and the credentials in " + s.Source
	if both := s.User + s.Password; utf8.RuneCountInString(both) != len(both) {
		advice += `; they are not ASCII, and Java reads a UTF-8 file as Latin-1: to send what Java sends, write each byte as \u00XX`
	}
	return advice
}

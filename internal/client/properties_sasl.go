package client

import (
	"cmp"
	"fmt"
	"strings"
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
	if flags.Mechanism = mechanism; complete || mechanism != "" && loginModules[mechanism] == "" {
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
	options := "username, password"
	switch {
	case byPassword:
		s, err = p.password(l, flags)
	case flags.User != "" || flags.PasswordFile != "":
		err = fmt.Errorf("%s takes no user or password", mechanism)
	case mechanism == OAuthBearer:
		s, err = p.oauth(l)
		options = "clientId, clientSecret, scope, extension_NAME, ssl.truststore.location, ssl.truststore.password"
	default:
		p.Take("sasl.client.callback.handler.class")
		s, options = Security{Mechanism: MSKIAM, custom: mskIAM(l.take("awsProfileName"))}, "awsProfileName"
	}
	if err == nil && len(l.options) > 0 { // the name is not shown, because a misplaced quote makes it part of a secret
		err = p.refuse("sasl.jaas.config", "has an option that is not supported; %s takes %s", mechanism, options)
	}
	p.ignoreGroup(SASL, mechanism+" does not use it")
	s.Source = p.Path
	return s, err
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
	if flags.User = cmp.Or(flags.User, user); flags.Password == "" && flags.PasswordFile == "" {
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
	return "check sasl.mechanism and the credentials in " + s.Source
}

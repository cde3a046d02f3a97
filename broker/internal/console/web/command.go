package web

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/text"
)

var shellSafe = regexp.MustCompile(`^[A-Za-z0-9_@%+=:,./-]+$`)

// quote returns a shell word. Control characters are escaped, so that the command survives being shown and copied.
func quote(word string) string {
	visible := func(s string) bool { return len(escapeInvisible([]byte(s))) == len(s) && !strings.Contains(s, "\x00") }
	switch {
	case shellSafe.MatchString(word):
		return word
	case visible(word):
		return text.SingleQuote(word)
	}
	var out strings.Builder
	for _, b := range []byte(word) {
		if b < ' ' || b > '~' || b == '\'' || b == '\\' {
			fmt.Fprintf(&out, `\x%02x`, b)
		} else {
			out.WriteByte(b)
		}
	}
	return "$'" + out.String() + "'"
}

// A commandLine builds a streambus command.
type commandLine struct{ words, operands []string }

// streambus starts a command line with a subcommand and its operands.
func streambus(subcommand string, operands ...string) *commandLine {
	return &commandLine{[]string{"streambus", subcommand}, operands}
}

// flag adds a flag for each value that is not empty.
func (c *commandLine) flag(name string, values ...string) *commandLine {
	for _, value := range values {
		if value != "" {
			c.words = append(c.words, name, quote(value))
		}
	}
	return c
}

// on adds a flag without a value.
func (c *commandLine) on(name string) *commandLine {
	c.words = append(c.words, name)
	return c
}

func (c *commandLine) String() string {
	var operands []string
	for _, o := range c.operands {
		operands = append(operands, quote(o))
	}
	if slices.ContainsFunc(c.operands, func(o string) bool { return strings.HasPrefix(o, "-") }) { // not a flag
		return strings.Join(slices.Concat(c.words, []string{"--"}, operands), " ")
	}
	return strings.Join(slices.Concat(c.words[:2], operands, c.words[2:]), " ")
}

// A Connection is how the command line reaches the cluster as the user of a request.
type Connection struct {
	Address   string
	TLS       bool
	OwnCA     bool   // the broker has a CA file, so the system's CAs probably do not suffice
	Mechanism string // SASL, or "SSL" for a client certificate; empty for an anonymous user
}

// Command adds the flags to a command line that make it act on this cluster, as this user. File names are examples.
func (r *request) Command(line string) string {
	to, flags := r.console.Connection(r.Request), new(commandLine)
	flags.flag("--bootstrap-server", to.Address)
	if to.TLS && to.OwnCA {
		flags.flag("--tls-ca", "ca.pem")
	} else if to.TLS {
		flags.on("--tls")
	}
	switch to.Mechanism {
	case "":
	case "SSL":
		flags.flag("--tls-cert", "client.pem").flag("--tls-key", "client.key")
	case "OAUTHBEARER":
		flags.flag("--sasl-token-file", "token.txt")
	default:
		flags.flag("--sasl-mechanism", to.Mechanism).flag("--sasl-user", r.User())
		if !strings.HasPrefix(line, "streambus ") { // the input is a pipe, so there is no prompt
			flags.flag("--sasl-password-file", "password.txt")
		}
	}
	end := endOfFlags(line)
	return line[:end] + " " + strings.Join(flags.words, " ") + line[end:]
}

// endOfFlags returns the position of the " -- " in a command line, or else its length.
func endOfFlags(line string) int {
	for i, quoted := 0, false; i < len(line); i++ {
		switch {
		case line[i] == '\'':
			quoted = !quoted
		case quoted:
		case line[i] == '\\':
			i++
		case strings.HasPrefix(line[i:], " -- "):
			return i
		}
	}
	return len(line)
}

package config

import (
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Value is a setting's parsed value and its source.
type Value struct {
	Raw    string
	Num    int64    // Int and Long
	Real   float64  // Double
	On     bool     // Bool
	Items  []string // List
	Source string   // "default", "file:line", "environment NAME", "--set"
}

// parse parses and validates raw. problem describes an invalid value.
func (d *Def) parse(raw, source string) (v Value, problem string) {
	v = Value{Raw: strings.TrimSpace(raw), Source: source}
	if v.Raw == "" && d.Nullable {
		return v, ""
	}
	switch d.Kind {
	case Int, Long, Short:
		n, err := strconv.ParseInt(v.Raw, 10, 64)
		if err != nil || d.outside(n) {
			return v, "it must be " + d.validRange()
		}
		v.Num = n
	case Bool:
		switch strings.ToLower(v.Raw) {
		case "true":
			v.On = true
		case "false":
		default:
			return v, "it must be true or false"
		}
	case List:
		v.Items = splitList(v.Raw)
	case Double:
		f, ok := parseFinite(v.Raw)
		if !ok {
			return v, "it must be a number"
		}
		v.Real = f
	}
	if d.Check != nil {
		problem = d.Check(v)
	}
	return v, problem
}

func (d *Def) outside(n int64) bool {
	lo, hi := d.limits()
	return n < lo || n > hi
}

func (d *Def) limits() (lo, hi int64) {
	switch {
	case d.Lo != 0 || d.Hi != 0:
		return d.Lo, d.Hi
	case d.Kind == Int:
		return math.MinInt32, maxInt32
	case d.Kind == Short:
		return math.MinInt16, math.MaxInt16
	}
	return math.MinInt64, maxInt64
}

// validRange describes the numbers that d accepts.
func (d *Def) validRange() string {
	bounds := d.bounds()
	if strings.HasPrefix(bounds, "at least") {
		bounds = "of " + bounds
	}
	return strings.TrimSpace("a whole number " + bounds)
}

// bounds describes the limits of d that are narrower than those of its kind, or returns "".
func (d *Def) bounds() string {
	lo, hi := d.limits()
	switch {
	case lo == math.MinInt64 || lo == math.MinInt32 || lo == math.MinInt16:
		return ""
	case hi == maxInt64 || hi == maxInt32 || hi == math.MaxInt16:
		return fmt.Sprintf("at least %d", lo)
	}
	return fmt.Sprintf("from %d to %d", lo, hi)
}

func splitList(s string) []string {
	var out []string
	for item := range strings.SplitSeq(s, ",") {
		if item = strings.TrimSpace(item); item != "" {
			out = append(out, item)
		}
	}
	return out
}

// Endpoint is one entry of listeners.
type Endpoint struct {
	Name string // in upper case, such as PLAINTEXT
	Host string // empty means all interfaces
	Port int
}

// Addr returns the address in the format of net.Listen.
func (e Endpoint) Addr() string { return net.JoinHostPort(e.Host, strconv.Itoa(e.Port)) }

// Loopback reports whether the endpoint is reachable only from this host. Names are not resolved; only localhost
// qualifies.
func (e Endpoint) Loopback() bool {
	if ip := net.ParseIP(e.Host); ip != nil {
		return ip.IsLoopback()
	}
	return e.Host == "localhost"
}

// Wildcard reports whether the endpoint is all interfaces.
func (e Endpoint) Wildcard() bool {
	ip := net.ParseIP(e.Host)
	return e.Host == "" || ip != nil && ip.IsUnspecified()
}

// collides reports whether two endpoints cannot both be bound. Port 0 never collides, and IPv4 and IPv6 can share a
// port.
func (e Endpoint) collides(o Endpoint) bool {
	if e.Port != o.Port || e.Port == 0 {
		return false
	}
	return e.Host == o.Host || (e.Wildcard() || o.Wildcard()) && strings.Contains(e.Host, ":") == strings.Contains(o.Host, ":")
}

// ParseEndpoint parses NAME://host:port. problem describes invalid input.
func ParseEndpoint(s string) (e Endpoint, problem string) {
	name, addr, ok := strings.Cut(s, "://")
	if !ok {
		return e, "it must look like PLAINTEXT://host:port"
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return e, fmt.Sprintf("%q must be host:port ([host]:port for IPv6)", addr)
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 0 || n > 65535 {
		return e, fmt.Sprintf("the port %q must be a number from 0 to 65535", port)
	}
	return Endpoint{Name: strings.ToUpper(name), Host: host, Port: n}, ""
}

func checkListeners(v Value) string {
	for _, item := range v.Items {
		if _, problem := ParseEndpoint(item); problem != "" {
			return problem
		}
	}
	return ""
}

func checkAdvertised(v Value) string {
	for _, item := range v.Items {
		if e, problem := ParseEndpoint(item); problem != "" {
			return problem
		} else if e.Host != "" && e.Wildcard() {
			return "clients cannot connect to a wildcard address; advertise a reachable one"
		}
	}
	return ""
}

func checkProtocolMap(v Value) string {
	for _, item := range splitList(v.Raw) {
		name, protocol, ok := strings.Cut(item, ":")
		if p := Protocol(strings.ToUpper(strings.TrimSpace(protocol))); !ok || strings.TrimSpace(name) == "" ||
			!slices.Contains(protocols, p) {
			return fmt.Sprintf("%q must be NAME:PROTOCOL, where PROTOCOL is PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", item)
		}
	}
	return ""
}

func checkHTTP(v Value) string {
	if len(v.Items) == 0 {
		return ""
	}
	if len(v.Items) > 1 {
		return "only one HTTP listener is supported"
	}
	e, problem := ParseEndpoint(v.Items[0])
	if e.Name != "HTTP" && e.Name != "HTTPS" {
		return "it must look like http://host:port or https://host:port"
	}
	return problem
}

func checkLogDirs(v Value) string {
	if len(v.Items) > 1 {
		return "only one data directory is supported; combine several disks with RAID or LVM"
	}
	return ""
}

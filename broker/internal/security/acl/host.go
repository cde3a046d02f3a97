package acl

import (
	"net/netip"
	"strconv"
	"strings"
)

// parseHost parses the host of a rule, an IP address or a CIDR range. An address is a range of one.
//
// It accepts every spelling that Kafka 4.4 accepts, since ACLs are imported from there: host bits in a range, decimal
// octets with leading zeros, brackets and zones. An IPv4-mapped address or range is treated as IPv4. Otherwise an IPv4
// range matches no IPv6 client, and the reverse.
func parseHost(host string) (network netip.Prefix, ok bool) {
	text, length, isRange := strings.Cut(host, "/")
	if strings.Contains(text, ":") {
		if inner, bracketed := strings.CutPrefix(text, "["); bracketed {
			text = strings.TrimSuffix(inner, "]")
		}
	} else if strings.HasPrefix(text, "0") || strings.Contains(text, ".0") {
		text = trimLeadingZeros(text)
	}
	addr, err := netip.ParseAddr(text)
	if err != nil {
		return netip.Prefix{}, false
	}
	bits := addr.BitLen()
	if isRange {
		if bits, err = strconv.Atoi(length); err != nil {
			return netip.Prefix{}, false
		}
	}
	if addr.Is4In6() {
		addr, bits = addr.Unmap(), bits-96
	}
	network, err = addr.Prefix(bits)
	return network, err == nil
}

func trimLeadingZeros(ipv4 string) string {
	octets := strings.SplitN(ipv4, ".", 4)
	for i, octet := range octets {
		if n, err := strconv.ParseUint(octet, 10, 8); err == nil {
			octets[i] = strconv.FormatUint(n, 10)
		}
	}
	return strings.Join(octets, ".")
}

// applies reports whether a rule covers all clients in a network. Only the wildcard covers the zero Prefix. A host name
// covers no client, as in Kafka.
func (r Rule) applies(clients netip.Prefix) bool {
	if r.Host == Wildcard {
		return true
	}
	network, ok := parseHost(r.Host)
	return ok && network.Bits() <= clients.Bits() && network.Contains(clients.Addr())
}

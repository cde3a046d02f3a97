package config

import "os"

// AdvertisedHost returns the host that the listener advertises.
func (l Listener) AdvertisedHost() string {
	switch {
	case l.Advertised.Host != "":
		return l.Advertised.Host
	case l.Bind.Wildcard():
		return hostName()
	}
	return l.Bind.Host
}

// hostName returns the host to advertise for a wildcard listener, as in Kafka.
func hostName() string {
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}

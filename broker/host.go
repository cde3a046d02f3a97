package broker

import "os"

// hostName returns the host to advertise for a wildcard listener, as in Kafka.
func hostName() string {
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}

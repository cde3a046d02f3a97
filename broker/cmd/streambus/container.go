package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
)

// containerLoopbackWarning returns a warning if the broker runs in a container and listens only on loopback, where
// published ports cannot reach it. A broker has PID 1 only in a container.
func containerLoopbackWarning(pid int, cfg *config.Config, insecure bool) string {
	if pid != 1 {
		return ""
	}
	for _, l := range cfg.Listeners() {
		if !l.Bind.Loopback() {
			return ""
		}
	}
	advice := "set " + config.InsecureVariable + "=true in its environment"
	if insecure {
		advice = "pass --set listeners=PLAINTEXT://:PORT"
	}
	return "the broker listens only on loopback, so it is unreachable from outside its container, even through published ports. " +
		"To accept outside clients without TLS or authentication, " + advice
}

// imageDataDir is where the image keeps its data, by setting dataDirVariable.
const imageDataDir = "/var/lib/streambus"

// kafkaVolumes are where compose files mount the volumes of Kafka's images, and the data directory in each.
var kafkaVolumes = []struct{ mount, data string }{
	{"/var/lib/kafka/data", "/var/lib/kafka/data"}, {"/bitnami/kafka", "/bitnami/kafka/data"}, {"/bitnami", "/bitnami/kafka/data"},
}

// composeDataDir returns the directory in which a compose file written for Kafka expects the data, or "" if the
// configured one applies. It replaces only the image's default, and only while that is empty.
func composeDataDir(configured string, getenv func(string) string, inUse, mounted func(string) bool) string {
	if configured != imageDataDir || getenv(dataDirVariable) != imageDataDir || inUse(imageDataDir) {
		return ""
	}
	if dir := cmp.Or(getenv("KAFKA_CFG_LOG_DIRS"), getenv("KAFKA_LOG_DIRS")); dir != "" {
		return dir
	}
	for _, v := range kafkaVolumes {
		if mounted(v.mount) {
			return v.data
		}
	}
	return ""
}

// imageListeners returns the default listener of Kafka's images as settings, if the broker runs in the image and may use
// plaintext. A port other than 0 is that of --port, and overrides a configured listener.
func imageListeners(cfg *config.Config, environ []string, insecure bool, port uint16) []string {
	if !insecure || !config.InImage(environ) || (port == 0 && cfg.Value("listeners").Source != config.Default) {
		return nil
	}
	port = cmp.Or(port, 9092)
	listeners := fmt.Sprint("listeners=PLAINTEXT://:", port)
	bitnami := slices.ContainsFunc(environ, func(kv string) bool { return strings.HasPrefix(kv, "KAFKA_CFG_") })
	if bitnami || cfg.Value("advertised.listeners").Source != config.Default {
		return []string{listeners} // Bitnami's image advertises the host name
	}
	return []string{listeners, fmt.Sprint("advertised.listeners=PLAINTEXT://localhost:", port)}
}

// dataDirLink leads to the data directory of the broker in this container, however that was chosen. /dev/shm is private
// to a container, and writable even if its root is not.
const dataDirLink = "/dev/shm/streambus-data"

// linkDataDir lets the commands in the image find the broker's admin socket, until the caller calls unlink.
func linkDataDir(dir string, log *slog.Logger) (unlink func()) {
	if !config.InImage(os.Environ()) || dir == imageDataDir {
		return func() {}
	}
	unlink = func() { _ = os.Remove(dataDirLink) } // a link without a socket is harmless
	unlink()
	dir, err := filepath.Abs(dir)
	if err = cmp.Or(err, os.Symlink(dir, dataDirLink)); err != nil {
		log.Warn("cannot link the data directory, so commands in this container need --data-dir", "err", err)
	}
	return unlink
}

// localDataDir returns the data directory of the broker beside this command, or "" if the environment names none.
func localDataDir() string {
	if config.InImage(os.Environ()) && hasSocket(dataDirLink) {
		return dataDirLink
	}
	return os.Getenv(dataDirVariable)
}

// awaitFile returns when a file exists and its size has stopped changing. A program outside the container copies it in
// once it knows which port was published.
func awaitFile(ctx context.Context, path string, log *slog.Logger) error {
	log.Info("waiting for the configuration file", "file", path)
	for last := int64(0); ; {
		info, err := os.Stat(path)
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("%w: %w", config.ErrInvalid, err)
		case err != nil:
		case last > 0 && info.Size() == last:
			return nil
		default:
			last = info.Size()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Millisecond):
		}
	}
}

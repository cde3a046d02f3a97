package listenertls

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/periodic"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/engine/disk"
)

const (
	caGraceKey = "inter.broker.ca.grace.ms"
	// keyringFileName holds the stored form of a certs.Keyring, which includes private keys.
	keyringFileName     = "inter-broker.keyring"
	maxKeyringFileBytes = 16 << 20
	// peerTrustInterval is how long a CA stays trusted after its grace period has ended.
	peerTrustInterval = time.Second
)

// PeerTrust keeps the keyring of the inter-broker listener in step with its certificate, the grace period and the clock.
type PeerTrust struct {
	*certs.Keyring
	reloader *certs.Reloader
	logger   *slog.Logger
	static   time.Duration // the grace period of the configuration

	mu       sync.Mutex   // held by update; guards the fields below
	settings *config.Live // nil until Follow
	ends     []tlsEnd
	unsaved  bool // the last update could not write the file
}

// tlsEnd holds connections with other brokers.
type tlsEnd interface {
	DisconnectTLS(match func(*tls.ConnectionState) bool)
}

// OpenTrust reads the keyring of the inter-broker listener from the data directory. fsys is nil for the real file system.
func (c *Certificate) OpenTrust(settings *config.Config, fsys disk.FS, log *slog.Logger, tasks *periodic.Tasks) {
	files, dir := cmp.Or[disk.FS](fsys, privateFiles{}), settings.DataDir()
	keyring, err := openKeyring(files, dir, c.Reloader.Identity())
	if err != nil {
		log.Warn("cannot read the inter-broker keyring; this broker trusts only the CAs in its certificate files",
			"file", path.Join(dir, keyringFileName), "err", err)
	}
	t := &PeerTrust{Keyring: keyring, reloader: c.Reloader, logger: log.With("listener", c.Listener),
		static: config.Millis(settings.Long(caGraceKey))}
	t.update()
	c.trust.Store(t)
	tasks.Every(peerTrustInterval, t.update)
}

// openKeyring returns a keyring that is stored in dir. After an error it is usable, but empty.
func openKeyring(files disk.FS, dir string, id *certs.Identity) (*certs.Keyring, error) {
	name := path.Join(dir, keyringFileName)
	stored, readErr := disk.ReadFile(files, name, maxKeyringFileBytes)
	keyring, err := certs.NewKeyring(id, stored, func(content []byte) error {
		if content != nil {
			return errors.Join(disk.ReplaceFile(files, name, content), files.SyncDir(dir))
		}
		for _, name := range []string{name, name + disk.TmpSuffix} { // a crash may have left a key in the second
			if err := files.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return files.SyncDir(dir)
	})
	if errors.Is(readErr, fs.ErrNotExist) {
		readErr = nil
	}
	return keyring, cmp.Or(readErr, err)
}

// Follow takes the grace period from settings, which must be up to date. The metadata that a broker has at its start may
// be stale, and a period that is too short would drop a CA for good.
func (t *PeerTrust) Follow(settings *config.Live) {
	t.mu.Lock()
	t.settings = settings
	t.mu.Unlock()
	t.update()
}

// currentGrace returns the grace period. Until Follow, the last dynamic value that this broker saw stands in for settings.
func (t *PeerTrust) currentGrace() certs.Grace {
	if t.settings != nil {
		period := config.Millis(t.settings.View().Long(caGraceKey))
		return certs.Grace{Period: period, Dynamic: period != t.static}
	}
	if last := t.Grace(); last.Dynamic {
		return last
	}
	return certs.Grace{Period: t.static}
}

// Guard makes update close the connections of ends whose CA is no longer trusted.
func (t *PeerTrust) Guard(ends ...tlsEnd) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ends = ends
}

// update brings the keyring up to date, and logs what has changed.
func (t *PeerTrust) update() {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.Replaced()
	err := t.Update(t.reloader.Identity(), time.Now(), t.currentGrace())
	if err != nil && !t.unsaved {
		t.logger.Warn("cannot write the inter-broker keyring; retrying", "file", keyringFileName, "err", err)
	}
	t.unsaved = err != nil
	for _, end := range t.ends { // every time, because a handshake may have begun before the last change
		end.DisconnectTLS(t.Distrusts)
	}
	after := t.Replaced()
	for _, ca := range after {
		if !slices.Contains(before, ca) {
			t.logger.Warn("the inter-broker CA was replaced, and the old one is still trusted; give every broker the new files by "+
				"then, or set "+caGraceKey+"=0 if the old CA is compromised",
				"ca", ca.Subject, "sha256", ca.Fingerprint, "until", ca.Until.UTC().Format(time.RFC3339), "old_key_in", keyringFileName)
		}
	}
	for _, ca := range before {
		if !slices.ContainsFunc(after, func(c certs.ReplacedCA) bool { return c.Fingerprint == ca.Fingerprint }) {
			t.logger.Info("the grace period of a replaced inter-broker CA has ended", "ca", ca.Subject, "sha256", ca.Fingerprint)
		}
	}
}

// privateFiles is the real file system, on which it creates files that only their owner can read.
type privateFiles struct{ disk.OS }

// Create implements disk.FS.
func (p privateFiles) Create(name string) (disk.File, error) {
	f, err := p.OS.Create(name)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(name, 0o600); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

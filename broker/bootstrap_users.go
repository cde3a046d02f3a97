package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/authn"
	"github.com/streambus/streambus/internal/textfile"
)

const bootstrapUsersKey = "bootstrap.user.file"

func readBootstrapUsers(path string) (all []meta.ScramUpsert, names []string, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %s: %w", config.ErrInvalid, bootstrapUsersKey, err)
	}
	if all, names, err = authn.ParseUsers(string(text)); err != nil {
		return nil, nil, fmt.Errorf("%w: %s: %s: %w", config.ErrInvalid, bootstrapUsersKey, path, err)
	}
	return all, names, nil
}

// checkBootstrapUsers reads the file as a first start does. A broker skips the file once users exist, so a problem is
// only a warning if the data directory or the cluster may have users already.
func checkBootstrapUsers(c *config.Config) (warning string, err error) {
	path := c.Value(bootstrapUsersKey).Raw
	if path == "" {
		return "", nil
	}
	if _, _, err = readBootstrapUsers(path); err == nil {
		return "", nil
	}
	_, statErr := os.Stat(filepath.Join(c.DataDir(), "commit"))
	if firstStart := c.DataDir() == "" || errors.Is(statErr, fs.ErrNotExist); firstStart && len(c.Servers()) == 0 {
		return "", err
	}
	return fmt.Sprintf("the broker starts only if users exist already: %v", err), nil
}

// bootstrapUsers creates the users in bootstrap.user.file if no user exists yet. Otherwise it does not open the file,
// because a secret that was mounted for the first start may be gone.
func (l *authentication) bootstrapUsers(ctx context.Context) error {
	const key = bootstrapUsersKey
	name := l.config.Value(key).Raw
	if name == "" {
		return nil
	}
	if l.store.Image().Scram.Len() > 0 {
		l.logger.Info("users already exist: "+key+" is not read", "file", name)
		return nil
	}
	all, names, err := readBootstrapUsers(name)
	if err != nil {
		return err
	}
	made, err := l.users.FirstUsers(ctx, all)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", key, err)
	case made:
		l.logger.Info("created the initial users from "+key, "users", strings.Join(names, ","), "file", name)
	default: // another broker was faster
		l.logger.Info("users already exist: "+key+" is ignored", "file", name)
	}
	return nil
}

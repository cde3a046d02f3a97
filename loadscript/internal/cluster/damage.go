package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
)

// metadataLog is the directory of a StreamBus broker's metadata log.
const metadataLog = "__cluster_metadata-0"

// Corrupt flips one random bit in each partition of the stopped broker at addr, and returns how many had records. It
// spares internal topics, and unless metadata is set, the metadata log.
func (c *Cluster) Corrupt(addr string, metadata bool) (logs int, err error) {
	n, err := c.nodes.at(addr)
	if err != nil {
		return 0, err
	}
	n.dataMu.Lock()
	defer n.dataMu.Unlock()
	if n.process().Running() {
		return 0, fmt.Errorf("cluster: %s on %s is running", n.name, addr)
	}
	dirs, err := os.ReadDir(n.data)
	if err != nil {
		return 0, err
	}
	for _, d := range dirs {
		internal := strings.HasPrefix(d.Name(), "__") && !(metadata && d.Name() == metadataLog)
		if !d.IsDir() || internal || !strings.Contains(d.Name(), "-") { // partitions are named TOPIC-INDEX
			continue
		}
		flipped, err := corruptLog(filepath.Join(n.data, d.Name()))
		if err != nil {
			return logs, err
		}
		if flipped {
			logs++
		}
	}
	return logs, nil
}

// corruptLog flips a bit in the oldest segment of a log that has records.
func corruptLog(dir string) (flipped bool, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return false, err
		}
		if strings.HasSuffix(e.Name(), ".log") && info.Size() > 0 {
			return true, flipBit(filepath.Join(dir, e.Name()), rand.Int64N(info.Size()))
		}
	}
	return false, nil
}

func flipBit(name string, at int64) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	var b [1]byte
	if _, err = f.ReadAt(b[:], at); err == nil {
		b[0] ^= 1 << rand.IntN(8)
		_, err = f.WriteAt(b[:], at)
	}
	return errors.Join(err, f.Close())
}

// Snapshot copies the data directory of the broker at addr, and pauses the broker meanwhile. rollBack replaces the
// directory with the copy. If the broker is running then, rollBack kills it first and restarts it afterwards.
func (c *Cluster) Snapshot(ctx context.Context, addr string) (rollBack func(context.Context) error, err error) {
	n, p, err := c.nodes.running(addr)
	if err != nil {
		return nil, err
	}
	snapshot, err := os.MkdirTemp(filepath.Dir(n.data), "snapshot")
	if err != nil {
		return nil, err
	}
	if err = p.freeze(ctx, true); err == nil {
		err = copyTree(n.data, snapshot)
	}
	if err = errors.Join(err, p.freeze(context.WithoutCancel(ctx), false)); err != nil {
		return nil, errors.Join(err, os.RemoveAll(snapshot))
	}
	return func(ctx context.Context) error {
		n.dataMu.Lock()
		running := c.Kill(addr) == nil
		err := errors.Join(os.RemoveAll(n.data), os.Rename(snapshot, n.data))
		n.dataMu.Unlock()
		if err != nil || !running {
			return err
		}
		return c.Launch(ctx, addr)
	}, nil
}

// copyTree copies directories and regular files, with their modification times, into an existing directory.
func copyTree(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		case d.Type().IsRegular():
			return copyFile(filepath.Join(from, name), filepath.Join(to, name))
		}
		return nil
	})
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode())
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close(), os.Chtimes(to, info.ModTime(), info.ModTime()))
}

package buckettest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/streambus/streambus/broker/internal/bucket"
	"github.com/streambus/streambus/broker/internal/freeport"
	"github.com/streambus/streambus/tools/testenv"
)

// The static keys and the bucket of a SeaweedFS.
const (
	AccessKey  = "test-access-key"
	SecretKey  = "test-secret-key"
	bucketName = "streambus"
)

// SeaweedFS is a real S3 server on loopback, for end-to-end tests.
type SeaweedFS struct {
	Process *os.Process
	addr    string
}

// StartSeaweedFS starts a server with an empty bucket, and stops it when the test ends. The server idles for about 15 s
// before it stores data, so callers should run in parallel. It skips the test if the program is missing.
func StartSeaweedFS(t testing.TB) *SeaweedFS {
	program := filepath.Join(testenv.Root(), "bin", "seaweedfs", "bin", "weed")
	if _, err := os.Stat(program); err != nil {
		t.Skip("bin/seaweedfs is missing (.ci/install e2e installs it)")
	}
	dir := testenv.MemDir(t)
	keys := fmt.Sprintf(`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin"]}]}`,
		AccessKey, SecretKey)
	if err := os.WriteFile(filepath.Join(dir, "keys.json"), []byte(keys), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
		"-master.peers=none", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=keys.json", "-s3.iam=false", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock")
	ports := freeport.Find(t, 8)
	for i, server := range []string{"s3", "master", "volume", "filer"} {
		cmd.Args = append(cmd.Args, fmt.Sprintf("-%s.port=%d", server, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", server, ports[2*i+1]))
		t.Cleanup(func() { os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", server, ports[2*i+1])) }) // it has no flag
	}
	log, err := os.Create(filepath.Join(dir, "weed.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = dir, log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Env = []string{"HOME=" + dir, "TMPDIR=" + dir, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1"} // one volume is enough
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("SeaweedFS:\n%s", text[max(len(text)-4000, 0):])
		}
	})
	s := &SeaweedFS{cmd.Process, fmt.Sprint("127.0.0.1:", ports[0])}
	client, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1",
		MaxRetries: 1, Transport: s.transport(t)})
	if err != nil {
		t.Fatal(err)
	}
	store := s.Open(t, "")
	testenv.Eventually(t, "SeaweedFS stores objects", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		client.MakeBucket(ctx, bucketName, minio.MakeBucketOptions{}) // it may exist from the previous attempt
		return store.Put(ctx, "ready", bucket.Bytes([]byte("x"))) == nil
	})
	return s
}

// URL returns the remote.storage.url of a prefix.
func (s *SeaweedFS) URL(prefix string) string {
	return fmt.Sprintf("s3://%s/%s?endpoint=http://%s", bucketName, prefix, s.addr)
}

// Env returns the environment variables with the keys.
func (s *SeaweedFS) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey, "AWS_SESSION_TOKEN="}
}

// Open returns the Store of a prefix.
func (s *SeaweedFS) Open(t testing.TB, prefix string) bucket.Store {
	at, err := bucket.Parse(s.URL(prefix))
	if err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"AWS_ACCESS_KEY_ID": AccessKey, "AWS_SECRET_ACCESS_KEY": SecretKey}
	store, err := bucket.Open(at, bucket.Options{Getenv: func(key string) string { return env[key] }, Transport: s.transport(t)})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// transport connects to this server only.
func (s *SeaweedFS) transport(t testing.TB) http.RoundTripper {
	transport := &http.Transport{MaxIdleConnsPerHost: 128, WriteBufferSize: 64 << 10,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr != s.addr {
				return nil, fmt.Errorf("a test may connect only to %s, not to %s", s.addr, addr)
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

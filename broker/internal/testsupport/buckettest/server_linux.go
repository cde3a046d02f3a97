package buckettest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/bucket/s3"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/tools/testenv"
)

// The static keys and the bucket of a Server.
const (
	AccessKey  = "test-access-key"
	SecretKey  = "test-secret-key"
	bucketName = "streambus"
)

// Server is a real S3 server on loopback, for end-to-end tests.
type Server struct {
	Process *os.Process
	addr    string
}

// Kind is an S3 server's name.
type Kind string

// The kinds. `.ci/install e2e` installs the first, and `.ci/install stores` the others.
const (
	SeaweedFS Kind = "seaweedfs"
	MinIO     Kind = "minio"
	Rclone    Kind = "rclone"
)

// command returns the command that serves S3 at addr from dir.
func (k Kind) command(t testing.TB, dir, addr string) *exec.Cmd {
	program := filepath.Join(testenv.Root(), "bin", "stores", "bin", string(k))
	if k == SeaweedFS {
		program = filepath.Join(testenv.Root(), "bin", "seaweedfs", "bin", "weed")
	}
	if _, err := os.Stat(program); err != nil {
		t.Skipf("%s is missing (.ci/install e2e stores installs it)", program)
	}
	cmd := exec.Command(program)
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}
	if err := os.Mkdir(filepath.Join(dir, "data"), 0o700); err != nil {
		t.Fatal(err)
	}
	switch k {
	case MinIO:
		cmd.Args = append(cmd.Args, "server", "data", "--address", addr)
		cmd.Env = append(cmd.Env, "MINIO_ROOT_USER="+AccessKey, "MINIO_ROOT_PASSWORD="+SecretKey, "MINIO_BROWSER=off", "MINIO_UPDATE=off",
			"MINIO_KMS_SECRET_KEY=test-key:"+strings.Repeat("A", 43)+"=")
	case Rclone:
		cmd.Args = append(cmd.Args, "serve", "s3", "data", "--addr", addr, "--auth-key", AccessKey+","+SecretKey)
	case SeaweedFS:
		keys := fmt.Sprintf(`{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin"]}]}`,
			AccessKey, SecretKey)
		if err := os.WriteFile(filepath.Join(dir, "keys.json"), []byte(keys), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd.Args = append(cmd.Args, "-logtostderr", "server", "-dir=data", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
			"-master.peers=none", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock",
			"-s3", "-s3.config=keys.json", "-s3.iam=false", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock")
		ports := freeport.Find(t, 8)
		ports[0] = int(netip.MustParseAddrPort(addr).Port())
		for i, server := range []string{"s3", "master", "volume", "filer"} {
			cmd.Args = append(cmd.Args, fmt.Sprintf("-%s.port=%d", server, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", server, ports[2*i+1]))
			t.Cleanup(func() { os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", server, ports[2*i+1])) }) // it has no flag
		}
		cmd.Env = append(cmd.Env, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1") // one volume is enough
	}
	return cmd
}

// Start starts a server with an empty bucket, and stops it when the test ends. SeaweedFS idles for about 15 s before it
// stores data, so callers should run in parallel. It skips the test if the program is missing.
func Start(t testing.TB, k Kind) *Server {
	dir, addr := testenv.MemDir(t), fmt.Sprint("127.0.0.1:", freeport.Find(t, 1)[0])
	cmd := k.command(t, dir, addr)
	log, err := os.Create(filepath.Join(dir, "server.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("%s:\n%s", k, text[max(len(text)-4000, 0):])
		}
	})
	s := &Server{cmd.Process, addr}
	client, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1",
		MaxRetries: 1, Transport: s.transport(t)})
	if err != nil {
		t.Fatal(err)
	}
	store := s.Open(t, "")
	testenv.Eventually(t, "the server stores objects", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		client.MakeBucket(ctx, bucketName, minio.MakeBucketOptions{}) // it may exist from the previous attempt
		return store.Put(ctx, "ready", bucket.Bytes([]byte("x"))) == nil
	})
	return s
}

// URL returns the remote.storage.url of a prefix.
func (s *Server) URL(prefix string) string {
	return fmt.Sprintf("s3://%s/%s?endpoint=http://%s", bucketName, prefix, s.addr)
}

// Env returns the environment variables with the keys.
func (s *Server) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey, "AWS_SESSION_TOKEN="}
}

// Open returns the Store of a prefix.
func (s *Server) Open(t testing.TB, prefix string) bucket.Store {
	at, err := bucket.Parse(s.URL(prefix))
	if err != nil {
		t.Fatal(err)
	}
	env := map[string]string{"AWS_ACCESS_KEY_ID": AccessKey, "AWS_SECRET_ACCESS_KEY": SecretKey}
	store, err := s3.Open(at, s3.Options{Getenv: func(key string) string { return env[key] }, Transport: s.transport(t)})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// transport connects to this server only.
func (s *Server) transport(t testing.TB) http.RoundTripper {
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

//go:build e2e && linux

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// A container is the image's file system, run as its user in namespaces of its own, with a volume at /var/lib/kafka/data.
type container struct {
	*launch.Process
	t    *testing.T
	root string
	env  []string
}

// containerAddress is not loopback, as the address of a container is not.
const containerAddress = "10.77.0.10"

func startContainer(t *testing.T, environment string, command ...string) *container {
	t.Helper()
	busybox, err1 := exec.LookPath("busybox")
	bash, err2 := exec.LookPath("bash-static")
	if err1 != nil || err2 != nil || os.Geteuid() != 0 {
		t.Skip("the image needs root, busybox-static and bash-static")
	}
	c := &container{t: t, root: testenv.MemDir(t),
		env: append(strings.Fields(environment), "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
			"STREAMBUS_IN_IMAGE=true", "STREAMBUS_LOG_DIRS=/var/lib/streambus")}
	if out, err := exec.Command("sh", "image/assemble.sh", c.root, busybox, bash).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.copy("/etc/hosts", "127.0.0.1 localhost\n"+containerAddress+" kafka\n")
	// The test's program may be linked dynamically, unlike the image's.
	const prepare = `set -e; cd "$ROOT"; chmod 755 .; hostname kafka; ip link set lo up; ip address add ` + containerAddress + ` dev lo
		mkdir -p dev/shm proc lib lib64; touch dev/null usr/bin/streambus; mount --bind /dev/null dev/null
		mount --bind "$PROGRAM" usr/bin/streambus; mount -o bind,ro /lib lib; [ ! -d /lib64 ] || mount -o bind,ro /lib64 lib64
		mount -t proc proc proc; mount -t tmpfs shm dev/shm; mount -t tmpfs -o uid=10001,mode=755 volume var/lib/kafka/data
		exec chroot --userspec=10001:10001 . /usr/bin/entrypoint "$@"`
	cmd := exec.Command("sh", append([]string{"-c", prepare, "sh"}, command...)...)
	cmd.Env = append([]string{"ROOT=" + c.root, "PROGRAM=" + testenv.Program(t, "streambus")}, c.env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS,
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS}
	c.Process = launch.Run(t, cmd)
	return c
}

// copy makes an executable file appear at once.
func (c *container) copy(path, content string) {
	path = filepath.Join(c.root, path)
	if os.MkdirAll(filepath.Dir(path), 0o755) != nil || exec.Command("sh", "-c", `printf %s "$2" >"$1.new"; chmod 755 "$1.new"; mv "$1.new" "$1"`,
		"sh", path, content).Run() != nil { // a descriptor of this process could leak into a fork, and make the file busy
		c.t.Fatal("cannot write ", path)
	}
}

func (c *container) awaitLog(pattern string) {
	c.t.Helper()
	if err := c.AwaitLog(c.t.Context(), pattern); err != nil {
		c.t.Fatal(err)
	}
}

// exec runs a shell command in the container, as a healthcheck does, and checks that it succeeds and prints want.
func (c *container) exec(command, want string) {
	c.t.Helper()
	cmd := exec.Command("nsenter", "--target", strconv.Itoa(c.Pid()), "--mount", "--net", "--pid", "--root", "--wd",
		"--setuid", "10001", "--setgid", "10001", "/bin/sh", "-c", command)
	cmd.Env = c.env
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		c.t.Errorf("%s: %v, want %q in: %s", command, err, want, out)
	}
}

// TestImageInComposeFile replaces the image of a Kafka service whose advertised address is not reachable from inside.
func TestImageInComposeFile(t *testing.T) {
	t.Parallel()
	c := startContainer(t, `STREAMBUS_INSECURE=true KAFKA_LISTENERS=INSIDE://:19092,HOST://:9093 KAFKA_CREATE_TOPICS=orders:3:1,state:1:1:compact
		KAFKA_ADVERTISED_LISTENERS=INSIDE://kafka:19092,HOST://localhost:29092 KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
		KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INSIDE:PLAINTEXT,HOST:PLAINTEXT`, "broker", "--dev")
	c.awaitLog(`(?s)url=http://localhost:9645/console/.*broker is ready.*data_dir=/var/lib/kafka/data`)
	for _, check := range [][2]string{
		{"streambus topic list", "orders"}, {"streambus config get --topic state cleanup.policy", "compact"}, {"streambus schema list", ""},
		{"nc -z localhost 9093 && ! nc -vz -w 1 localhost 9092", "refused"}, {"bash -c 'echo >/dev/tcp/localhost/9093'", ""},
		{"kafka-topics --bootstrap-server kafka:19092 --create --if-not-exists --topic new --partitions=2 --replication-factor 1", "new"},
		{"/opt/kafka/bin/kafka-topics.sh --list --bootstrap-server INSIDE://kafka:19092 | grep -x new", "new"},
		{"kafka-topics --describe --bootstrap-server kafka:19092", "state"},
		{"timeout 60 nc -z localhost 9093 -w 2 && timeout 60 sh -c ': </dev/tcp/localhost/9093' && netstat -ltn", ":9093"},
		{"kafka-broker-api-versions.sh --bootstrap-server kafka:19092", ""}, {"! kafka-topics --delete --topic new", "does not support --delete"},
		{"wget -qO- http://kafka:9644/readyz", ""}, {"wget -qO- http://kafka:9645/subjects", "[]"},
		{"wget -qO- http://" + containerAddress + ":9645/console/topics", "orders"},
	} {
		c.exec(check[0], check[1])
	}
}

// TestImageWithTestcontainers does what the Kafka modules do: it starts a shell that waits for a script, copies in a
// script that calls those of Apache's or Confluent's image, and waits for a line of Kafka's log.
func TestImageWithTestcontainers(t *testing.T) {
	t.Parallel()
	const (
		zooKeeper = `KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092 KAFKA_BROKER_ID=1 KAFKA_INTER_BROKER_LISTENER_NAME=BROKER
			KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=10000000`
		kraft = `KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092,CONTROLLER://0.0.0.0:9094 KAFKA_NODE_ID=1
			KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT KAFKA_INTER_BROKER_LISTENER_NAME=BROKER
			KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094
			KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1`
		advertise = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://$(hostname -i):9092\n"
		confluent = ". /etc/confluent/docker/bash-config\n/etc/confluent/docker/configure\n/etc/confluent/docker/launch"
	)
	for module, m := range map[string]struct{ environment, shell, path, script, ready string }{
		"Java": {kraft, "", "/tmp/testcontainers_start.sh", "/etc/kafka/docker/run", "Transitioning from RECOVERY to RUNNING"},
		"Go": {kraft, "bash", "/usr/sbin/testcontainers_start.sh", "echo kafka-storage format >>/etc/confluent/docker/configure\n" + confluent,
			"Transitioning from RECOVERY to RUNNING"},
		"Python": {zooKeeper, "sh", "/tc-start.sh", "zookeeper-server-start z &\nexport KAFKA_ZOOKEEPER_CONNECT=localhost:2181\n" + confluent,
			`\[KafkaServer id=\d+\] started`},
	} {
		t.Run(module, func(t *testing.T) {
			t.Parallel()
			c := startContainer(t, m.environment, "sh", "-c", "until [ -f "+m.path+" ]; do sleep 0.1; done; "+m.shell+" "+m.path)
			c.copy(m.path, "#!/bin/bash\n"+advertise+m.script+"\n")
			c.awaitLog(m.ready)
			c.exec("echo hello | streambus topic produce t --brokers kafka:9093 && streambus topic consume t --from start -e --brokers kafka:9092", "hello")
		})
	}
}

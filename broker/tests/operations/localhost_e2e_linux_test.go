//go:build e2e

package operations

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// Many containers have no ::1.
func TestLocalhostWithoutIPv6(t *testing.T) {
	t.Parallel()
	isolated := []string{"--net", "sh", "-ec", `ip link set lo up; ip -6 address flush dev lo; exec "$@"`, "sh"}
	if out, err := exec.Command("unshare", append(isolated, "true")...).CombinedOutput(); err != nil {
		t.Skipf("this needs root and iproute2: %v: %s", err, out)
	}
	broker := harness.BrokerCommand(t, testenv.MemDir(t), "listeners=PLAINTEXT://127.0.0.1:9092")
	p := harness.SpawnCommand(t, exec.Command("unshare", append(isolated, broker.Args...)...))
	p.WaitReady()
	if log := p.Log.String(); strings.Contains(log, "::1") {
		t.Errorf("the broker complains:\n%s", log)
	}
}

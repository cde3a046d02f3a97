//go:build platforms && linux

package platforms

import (
	"cmp"
	"os"
	"runtime"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// machines has QEMU's options and the serial console of each architecture. The CPU is emulated, so no KVM is needed.
var machines = map[string]struct{ qemu, console string }{
	"amd64": {"qemu-system-x86_64 -cpu Westmere", "ttyS0"},
	"arm64": {"qemu-system-aarch64 -M virt -cpu neoverse-n1", "ttyAMA0"},
}

// boot runs the guest until its case ends. The guest has no network. Its disks are the root, which forgets all writes, the
// case's directory, and an empty ext4 file system. Linux 6.12 numbers them in any order, so nothing uses their device names.
const boot = `mkfs.ext4 -q -L case -d "$4" case.img 2G && mkfs.ext4 -q -L data data.img 4G
	exec $1 -accel tcg -m 2048 -nodefaults -nic none -display none -no-reboot -serial stdio -device nvme,serial=1 \
		-drive file="$3/root.img",format=raw,if=none,id=root,snapshot=on -device nvme-ns,drive=root \
		-drive file=case.img,format=raw,if=none,id=case,cache=unsafe -device nvme-ns,drive=case \
		-drive file=data.img,format=raw,if=none,id=data,cache=unsafe -device nvme-ns,drive=data \
		-kernel "$3/vmlinuz" -append "root=PARTUUID=00000001-01 rootwait rw console=$2 quiet panic=1 mitigations=off no_timer_check
			systemd.unit=case.service systemd.default_timeout_start_sec=900"`

// TestPackage installs the deb, as version 1.2.4, in a guest with the release of Debian that GUEST names.
func TestPackage(t *testing.T) {
	t.Parallel()
	guest, m := installed(t, cmp.Or(os.Getenv("GUEST"), "bookworm")), machines[runtime.GOARCH]
	dist := release(t, testenv.Root(), testenv.Bin(t), "1.2.4", false)
	forEachCase(t, "guest", "install", func(t *testing.T, name, dir string) {
		switch name {
		case "checkout":
			shell(t, dir, `mkdir bin && cp "$1/streambus" bin && cp -r "$2/deploy" .`, testenv.Bin(t), testenv.Root())
		case "write-error":
			shell(t, dir, `CGO_ENABLED=0 go test -C "$1" -c -tags iouring,e2e -ldflags=-checklinkname=0 -o "$PWD/proof.test" ./engine/proof`, testenv.Root())
		case "memory":
			shell(t, dir, `mkdir bin && cp "$2/streambus" bin &&
				CGO_ENABLED=0 go test -C "$1" -c -tags iouring,e2e -ldflags=-checklinkname=0 -o "$PWD/operations.test" ./broker/tests/operations`,
				testenv.Root(), testenv.Bin(t))
		case "upgrade":
			shell(t, dir, `cp "$1"/*.deb "$2"/*.deb .`, dist, previousRelease(t, "1.2.3"))
		default:
			shell(t, dir, `cp "$1"/*.deb .`, dist)
		}
		checkPassed(t, shell(t, t.TempDir(), boot, m.qemu, m.console, guest, dir))
	})
}

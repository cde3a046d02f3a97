//go:build platforms && linux

package platforms

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// layOut does the work of the Dockerfile's build stage with prebuilt programs. Unlike those of a release, they and
// the machine's BusyBox may be linked dynamically.
const layOut = `mkdir out && sh "$1/deploy/image/assemble.sh" "$PWD/out" "$(command -v busybox)" "$(command -v bash-static)"
	cp "$2"/{streambus,loadscript} out/usr/bin
	{ ldd out/usr/bin/{streambus,loadscript} out/bin/busybox || true; } | { grep -o '\s/[^ ]*' || true; } | sort -u | xargs -r cp -L --parents -t out`

// TestImage builds the last stage of the Dockerfile and runs it under Podman. Each case has its own storage, network and
// processes, which end with it.
func TestImage(t *testing.T) {
	t.Parallel()
	tools, context := installed(t, ""), t.TempDir()
	_, stage, _ := strings.Cut(readAll(t, "../Dockerfile"), "\nFROM scratch\nCOPY --from=build /")
	write(t, context+"/Dockerfile", "FROM scratch\nCOPY "+stage)
	shell(t, context, layOut, testenv.Root(), testenv.Bin(t))
	forEachCase(t, "podman", "confined", func(t *testing.T, name, dir string) {
		switch name {
		case "compose":
			installed(t, "compose")
		case "testcontainers":
			installed(t, "python")
			installed(t, "java")
		}
		write(t, dir+"/podman.sh", readAll(t, "testdata/podman.sh"))
		checkPassed(t, shell(t, dir, `ln -s "$1/deploy" deploy
			TOOLS=$2 CONTEXT=$3 exec unshare --net --mount --pid --kill-child --mount-proc bash case.sh`, testenv.Root(), tools, context))
	})
}

//go:build platforms && linux

package platforms

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	versions "github.com/streambus/streambus/internal/release"
	"github.com/streambus/streambus/tools/testenv"
)

// prebuiltGo stands in for the go command, so that GoReleaser packages the programs in $PROGRAMS and compiles nothing.
const prebuiltGo = `#!/bin/bash
case $1 in
build)
  while [ "$1" != -o ]; do shift; done
  mkdir -p "${2%/*}" && exec cp "$PROGRAMS/${2##*/}" "$2" ;;
run) exec "$PROGRAMS/${2##*/}" "${@:3}" ;;
mod) exit 0 ;;
esac
PATH=${PATH#*:} exec go "$@"
`

// release runs GoReleaser with a source tree's configuration, for this machine's architecture, and returns the directory
// of the results: an uncompressed deb and, if asked for, the archive and the rpm.
func release(t *testing.T, source, programs, version string, allFormats bool) string {
	t.Helper()
	goreleaser, dir := installed(t, "goreleaser/bin/goreleaser"), t.TempDir()
	var config map[string]any
	if err := yaml.Unmarshal([]byte(readAll(t, source+"/.goreleaser.yaml")), &config); err != nil {
		t.Fatal(err)
	}
	override := func(list, key string, value any) {
		for _, item := range config[list].([]any) {
			item.(map[string]any)[key] = value
		}
	}
	config["dist"], config["snapshot"] = dir+"/dist", map[string]string{"version_template": version}
	override("builds", "targets", []string{"linux_" + runtime.GOARCH})
	override("builds", "mod_timestamp", "") // an exported tree has no commit
	override("nfpms", "deb", map[string]string{"compression": "none"})
	if !allFormats {
		override("nfpms", "formats", []string{"deb"})
		override("archives", "formats", []string{"none"})
	}
	text, err := yaml.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	write(t, dir+"/goreleaser.yaml", string(text))
	write(t, dir+"/path/go", prebuiltGo)
	shell(t, source, `PATH=$1/path:$PATH PROGRAMS=$2 "$3" release --snapshot --config "$1/goreleaser.yaml"`, dir, programs, goreleaser)
	return dir + "/dist"
}

// dynamicUserRelease is the commit of the last release whose unit has DynamicUser=yes.
var dynamicUserRelease = versions.Commit("0.4")

// previousRelease packages dynamicUserRelease from the git history. Only its broker is compiled.
func previousRelease(t *testing.T, version string) string {
	t.Helper()
	source := t.TempDir()
	shell(t, source, `git -C "$1" archive "$2" | tar -x
		go build -buildvcs=false -tags=iouring -ldflags=-checklinkname=0 -o bin/ ./broker/cmd/streambus
		ln -s "$3"/{loadscript,wiredump,governor,preflight} bin
		ln -s streambus bin/logdump # that release packages it, but no test runs it`, testenv.Root(), dynamicUserRelease, testenv.Bin(t))
	return release(t, source, source+"/bin", version, false)
}

// TestContents unpacks the archive and the deb. Their manuals have no broken links, and the archive has all of deploy/.
func TestContents(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("set TEST_NIGHTLY=1")
	}
	dist := release(t, testenv.Root(), testenv.Bin(t), "1.2.3", true)
	shell(t, dist, `mkdir archive && tar -xf *.tar.gz -C archive --strip-components 1 && dpkg -x *.deb deb && test -s *.rpm
		archive/streambus --version
		diff -r --exclude '*.go' --exclude testdata --exclude platforms --exclude '*install.sh' --exclude preremove.sh \
			--exclude licences.sh --exclude manual.sh "$1/deploy" archive/deploy`, testenv.Root())
	link := regexp.MustCompile(`\]\(([^)#:\s]+)[)#]`)
	for _, manual := range []string{dist + "/archive", dist + "/deb/usr/share/doc/streambus"} {
		links := 0
		err := filepath.WalkDir(manual, func(page string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(page, ".md") {
				return err
			}
			for _, m := range link.FindAllStringSubmatch(readAll(t, page), -1) {
				links++
				if _, err := os.Stat(filepath.Join(filepath.Dir(page), m[1])); err != nil {
					t.Errorf("%s: %v", page, err)
				}
			}
			return nil
		})
		if err != nil || links < 100 {
			t.Errorf("%s has %d links: %v", manual, links, err)
		}
	}
}

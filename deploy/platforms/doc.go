// Package platforms tests the release as users run it: the deb in a QEMU guest with systemd and Debian's kernel, and the
// image under Podman. `make test-platforms` runs the tests, as root, after `.ci/install platforms`.
//
// The Go code packages the programs of `make build` and provides the machine. Each case is a Bash script in testdata,
// which stops at the first command that fails. `guide NAME` in a script runs the block of the manual that is marked
// <!-- test: platform NAME -->.
package platforms

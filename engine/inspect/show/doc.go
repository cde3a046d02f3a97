// Package show prints the results of inspect as text columns or JSON lines, and shows a progress line. tools/logdump
// and `streambus log` share it, and their help explains the output.
//
// Text output is plain ASCII and no column is empty, so it suits awk, and file content cannot inject terminal escapes.
package show

// Package show prints the results of inspect as text columns or JSON lines, and shows a progress line. The help of
// `streambus log` explains the output.
//
// Text output is plain ASCII and no column is empty, so it suits awk, and file content cannot inject terminal escapes.
package show

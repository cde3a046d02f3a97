// Package inputfile decodes text and sample records from files in the formats that editors and tools write: with a byte
// order mark, in UTF-16, gzipped, as pretty-printed JSON or as CSV. It names unsupported formats in its errors, and
// opens no files.
package inputfile

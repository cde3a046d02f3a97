// Package curve reads a recorded rate curve from a table, as Grafana, pandas and spreadsheets export it.
//
// It decides the delimiter, the time format and the decimal mark from whole columns rather than from single cells. If
// two readings remain, it returns an error that names the row and the fix.
package curve

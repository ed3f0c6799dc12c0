// Package tabular reads tables from files as people and programs save them: CSV with any
// separator, JSON, and the access logs of web servers and load balancers. The text can be UTF-8,
// UTF-16 or, if the caller names it, in another encoding, and compressed with gzip, zstd or bzip2.
//
// [New] determines the format from the first megabyte, finds the header and returns a [Reader],
// which reads the file once and holds one row at a time. [Instants] and [Numbers] read the values
// of a column: both first look at a sample, so that all values of a column are read in the same
// way.
//
// The package never guesses between two plausible readings. An ambiguous value is an
// [AmbiguousError]. A row that cannot be read is a [RowError], after which the caller can go on.
//
// A Reader is not safe for concurrent use.
package tabular

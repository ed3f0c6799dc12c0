// Package auditlog stores the administrative changes on one node: a line of JSON for each call, in a few files of bounded
// size.
//
// When a file is full, the next one starts, and tenants beyond their allowance lose their oldest entries; see trim.go. Append
// passes a line to the operating system, which keeps it if the process dies, and does not wait for the disk. Sync makes the lines
// durable. Open removes a line that was incomplete when the machine failed.
//
// All methods are safe for concurrent use. Pages are read from the files, so that memory does not grow with the log.
package auditlog

// Package importers reads the files of `clawd usage import`, `clawd price apply`, `clawd team import` and `clawd kv import`, and sends
// usage and keys to a node. Flags and output belong to cmd/clawd.
//
// A file or an import is for one goroutine. What a report counts is on the disk of the node.
package importers

// Package runreport tells people and programs what has happened in a run.
//
// A Log is safe for concurrent use. No budget depends on anything that this package writes.
package runreport

// Package report writes errors and repeated events for operators: on one line, with each
// cause once, and not again and again.
package report

// Package shell writes the commands that clawd prints for people to paste. Callers and leads choose
// the names in them, so no name may become syntax.
package shell

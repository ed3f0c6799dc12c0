// Package proc follows the processes of a run: its program, and those that outlive the program.
//
// The files for single systems have only the system calls.
package proc

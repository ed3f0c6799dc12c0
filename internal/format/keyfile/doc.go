// Package keyfile defines the text that a member of a team receives: its API key with the base URLs, as lines that a shell can read.
//
// Its functions keep no state, and touch no file.
package keyfile

// Package textfile reads the short texts that users pass to clawd: keys, secrets, addresses, PEM files
// and environment variables. They arrive as editors, shells and Windows write them: with a byte order
// mark, in UTF-16, with carriage returns, or in quotes. The result is the same as for a clean file.
//
// It checks the size of a file before it reads it. Its errors name the file and the line, and never
// repeat the content, which may be secret. All functions are safe for concurrent use.
package textfile

package main

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/openclaw/clawd/internal/format/textfile"
)

// maxInputFile is large enough for a hundred thousand prices or policies.
const maxInputFile = 64 << 20

// readInput reads a file or, for "-", standard input. It returns the name to use in messages.
func (c *cli) readInput(path string) (content []byte, name string, err error) {
	if path == "-" {
		name = "standard input"
		content, err = textfile.ReadFrom(c.stdin, name, maxInputFile)
		return content, name, err
	}
	content, err = textfile.Read(path, maxInputFile)
	return content, path, err
}

// plainPath removes the name of the system call from a file error: "<path>: no such file or
// directory".
func plainPath(err error) error {
	var pe *fs.PathError
	if errors.As(err, &pe) {
		return fmt.Errorf("%s: %w", pe.Path, pe.Err)
	}
	return err
}

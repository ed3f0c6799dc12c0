// Package atomicfile replaces a file in one step. A reader sees the old or the new content, also
// after a crash, and an error leaves the old file unchanged.
package atomicfile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// DraftSuffix ends the name of a file that is being written. A killed process can leave one behind.
const DraftSuffix = ".part"

// Write replaces the content of a file, or creates the file.
func Write(path string, content []byte, mode fs.FileMode) error {
	return Stream(path, mode, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// Stream is Write for the content that a function writes. To make the new name durable at once, the
// caller syncs the directory.
func Stream(path string, mode fs.FileMode, write func(io.Writer) error) error {
	draft := path + "." + rand.Text()[:8] + DraftSuffix
	f, err := os.OpenFile(draft, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, errors.Unwrap(err))
	}
	_ = f.Chmod(mode) // This overrides the umask. Some file systems have no modes.
	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(draft, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(draft))
	}
	return nil
}

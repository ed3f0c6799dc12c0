//go:build unix

package datadir

import (
	"fmt"
	"io/fs"

	"golang.org/x/sys/unix"
)

// changeTimeOf returns when a file last changed. Unlike the time of modification, no program can set it.
func changeTimeOf(path string) (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return "", &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return fmt.Sprintf("%d/%d.%09d", st.Ino, st.Ctim.Sec, st.Ctim.Nsec), nil
}

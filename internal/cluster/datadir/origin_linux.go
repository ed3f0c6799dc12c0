//go:build !otheros

package datadir

import (
	"fmt"
	"io/fs"

	"golang.org/x/sys/unix"
)

// identityOf returns the number of a file and the time of its creation, which a copy does not share.
func identityOf(path string) (string, error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return "", &fs.PathError{Op: "statx", Path: path, Err: err}
	}
	return fmt.Sprintf("%d/%d.%09d", st.Ino, st.Btime.Sec, st.Btime.Nsec), nil
}

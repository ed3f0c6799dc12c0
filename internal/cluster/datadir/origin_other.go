//go:build unix && (!linux || otheros)

package datadir

import (
	"fmt"
	"io/fs"

	"golang.org/x/sys/unix"
)

// identityOf returns the number of a file, which neither a copy nor a clone of APFS shares. The
// number of the device would change with a restart of the machine.
func identityOf(path string) (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return "", &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return fmt.Sprint(st.Ino), nil
}

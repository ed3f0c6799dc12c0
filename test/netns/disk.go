package netns

import (
	"fmt"
	"os"
)

// Disk is a small file system in memory. It is mounted nowhere: it is reached
// through this process, and vanishes with it or when it is closed.
type Disk struct{ root *os.File }

// NewDisk makes a disk of a size in bytes.
func NewDisk(size int64) (*Disk, error) {
	root, err := mountTmpfs(size)
	if err != nil {
		return nil, err
	}
	return &Disk{root}, nil
}

// Path is where other processes of the same user find the disk, as long as it
// is open.
func (d *Disk) Path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), d.root.Fd()) }

// Close releases the disk. It disappears when its last file is closed.
func (d *Disk) Close() error { return d.root.Close() }

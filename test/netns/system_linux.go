package netns

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// unshareNetwork moves the thread into a new network namespace.
func unshareNetwork() error { return unix.Unshare(unix.CLONE_NEWNET) }

// enterNetwork moves the thread into a network namespace.
func enterNetwork(namespace *os.File) error {
	return unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
}

// openTUN makes a TUN device in the namespace of the thread.
func openTUN() (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/net/tun: %w", err)
	}
	request, err := unix.NewIfreq(tunName)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "/dev/net/tun"), nil
}

// mountTmpfs returns the root of a new file system in memory, of a size in bytes.
func mountTmpfs(size int64) (*os.File, error) {
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("netns: no tmpfs can be made here: %w (CAP_SYS_ADMIN is needed)", err)
	}
	defer func() { _ = unix.Close(fs) }() // the mount does not need it
	if err := unix.FsconfigSetString(fs, "size", fmt.Sprint(size)); err != nil {
		return nil, fmt.Errorf("netns: size of a tmpfs: %w", err)
	}
	if err := unix.FsconfigCreate(fs); err != nil {
		return nil, fmt.Errorf("netns: create a tmpfs: %w", err)
	}
	root, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("netns: mount a tmpfs: %w", err)
	}
	return os.NewFile(uintptr(root), "tmpfs"), nil
}

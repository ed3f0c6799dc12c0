//go:build unix

package launch

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// lockKind is a mode of flock.
type lockKind int

const (
	shared      lockKind = unix.LOCK_SH
	exclusive   lockKind = unix.LOCK_EX
	nonBlocking lockKind = unix.LOCK_NB
)

// errLocked is the error of a non-blocking lock that another open file has.
var errLocked error = unix.EWOULDBLOCK

func flock(f *os.File, kind lockKind) error {
	for {
		if err := unix.Flock(int(f.Fd()), int(kind)); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// nodeLockDescriptor is the file descriptor under which the node inherits nodeFile with its lock.
const nodeLockDescriptor = 3

// passLock prepares the start of a node that inherits a lock, and that signals of the terminal do not reach.
func passLock(cmd *exec.Cmd, lock *os.File) error {
	cmd.ExtraFiles = []*os.File{lock}
	detach(cmd)
	return nil
}

// detach prepares the start of a process that signals of the terminal do not reach.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

// receiveLock returns nodeFile with the lock that passLock has passed.
func (*State) receiveLock(context.Context) (*os.File, error) {
	closeInherited(nodeLockDescriptor)
	return os.NewFile(nodeLockDescriptor, nodeFile), nil
}

func ignoreBrokenPipes() { signal.Ignore(unix.SIGPIPE) }

// closeInherited closes the descriptors above last that the shell has passed to the run, whose readers would otherwise wait for this
// process. Go opens its own descriptors with FD_CLOEXEC.
func closeInherited(last int) {
	entries, _ := os.ReadDir("/dev/fd") // Without the list, they stay open.
	for _, entry := range entries {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > last {
			if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
				_ = unix.Close(fd) // Nothing was written.
			}
		}
	}
}

// relayed are the signals that a run passes on to its program.
var relayed = []os.Signal{unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGHUP, unix.SIGUSR1, unix.SIGUSR2}

// fromTerminal reports whether a signal is that of a key, which the terminal has sent to the program as well. Many programs
// take a second interrupt as the order to quit at once.
func fromTerminal(sig os.Signal) bool {
	if sig != unix.SIGINT && sig != unix.SIGQUIT {
		return false
	}
	tty, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer unix.Close(tty) //nolint:errcheck // Nothing was written.
	foreground, err := unix.IoctlGetInt(tty, unix.TIOCGPGRP)
	own, _ := unix.Getpgid(0) // A process can always read its own group.
	return err == nil && foreground == own
}

// rootFiles are where Debian, Red Hat, SUSE, the BSDs and macOS keep their roots.
var rootFiles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/usr/local/etc/ssl/cert.pem",
	"/etc/ssl/cert.pem",
}

// systemRoots returns the roots that the programs of this system trust.
func systemRoots() []byte {
	for _, path := range rootFiles {
		if roots := readRoots(path); roots != nil {
			return roots
		}
	}
	return nil
}

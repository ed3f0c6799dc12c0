//go:build unix

package proc

import (
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Detach prepares the start of a process that signals of the terminal do not reach.
func Detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

// KillDetached ends a detached process with its children.
func KillDetached(p *os.Process) error { return unix.Kill(-p.Pid, unix.SIGKILL) }

// IgnoreBrokenPipes lets this process outlive the reader of its output.
func IgnoreBrokenPipes() { signal.Ignore(unix.SIGPIPE) }

// CloseInherited closes the descriptors above last that the shell has passed to the run, whose readers would otherwise wait for this
// process. Go opens its own descriptors with FD_CLOEXEC.
func CloseInherited(last int) {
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

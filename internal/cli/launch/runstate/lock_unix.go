//go:build unix

package runstate

import (
	"context"
	"errors"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"github.com/openclaw/clawd/internal/cli/launch/proc"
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
	proc.Detach(cmd)
	return nil
}

// receiveLock returns nodeFile with the lock that passLock has passed.
func (*State) receiveLock(context.Context) (*os.File, error) {
	proc.CloseInherited(nodeLockDescriptor)
	return os.NewFile(nodeLockDescriptor, nodeFile), nil
}

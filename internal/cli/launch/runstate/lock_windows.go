package runstate

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/windows"

	"github.com/openclaw/clawd/internal/cli/launch/proc"
	"github.com/openclaw/clawd/internal/platform/task"
)

// lockKind is a mode of LockFileEx.
type lockKind uint32

const (
	shared      lockKind = 0
	exclusive   lockKind = windows.LOCKFILE_EXCLUSIVE_LOCK
	nonBlocking lockKind = windows.LOCKFILE_FAIL_IMMEDIATELY
)

// errLocked is the error of a non-blocking lock that another open file has.
var errLocked error = windows.ERROR_LOCK_VIOLATION

// lockedByte returns the position of a lock. It is far behind the content, because others cannot read or write a locked range.
func lockedByte() *windows.Overlapped { return &windows.Overlapped{OffsetHigh: 1} }

func flock(f *os.File, kind lockKind) error {
	return windows.LockFileEx(windows.Handle(f.Fd()), uint32(kind), 0, 1, 0, lockedByte())
}

// passLock prepares the start of a node that the console does not reach. A process cannot inherit a lock here, so the run releases
// the lock, and the node takes it.
func passLock(cmd *exec.Cmd, lock *os.File) error {
	proc.Detach(cmd)
	return windows.UnlockFileEx(windows.Handle(lock.Fd()), 0, 1, 0, lockedByte())
}

// receiveLock returns nodeFile with its lock, or errLocked if another run has started a node in the meantime.
func (s *State) receiveLock(ctx context.Context) (*os.File, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // A run that looks for a node has the lock for a moment.
	defer cancel()
	for {
		lock, err := s.lock(nodeFile, exclusive|nonBlocking)
		if !errors.Is(err, errLocked) || ctx.Err() != nil {
			return lock, err
		}
		task.Sleep(ctx, pollInterval)
	}
}

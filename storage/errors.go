package storage

import (
	"errors"
	"fmt"
)

// The kinds of failure that a caller can act on. Every returned error wraps one of these and
// names the path or key.
var (
	// ErrLocked reports that another process, or another Store of this process, has the directory open.
	ErrLocked = errors.New("the data directory is in use by another process")
	// ErrCorrupt reports that bytes on the disk differ from what was written. This node cannot use the
	// directory any more; its peers have the data.
	ErrCorrupt = errors.New("the data is corrupt")
	// ErrValueMissing is the ErrCorrupt of a register that has a head, but no large value. Release
	// 0.6.0 copied such heads from the data of later releases. A peer can supply the value.
	ErrValueMissing = fmt.Errorf("a large value is missing: %w", ErrCorrupt)
	// ErrUnreadable reports that the directory cannot be used at present, but the data may be intact:
	// missing permissions, an I/O error, a newer format.
	ErrUnreadable = errors.New("the data directory cannot be used")
	// ErrFailed reports that an earlier write failed in a way that the engine cannot undo. Nothing more
	// reaches the disk, which is in the state that a crash would have left.
	ErrFailed = errors.New("the store has failed")
	// ErrFull reports that the Store rejected the commit and changed nothing, because the disk is nearly
	// full (see Store.SetFull). The caller may retry.
	ErrFull = errors.New("the disk is nearly full")
	// ErrClosed reports that the Store was closed.
	ErrClosed = errors.New("the store is closed")
	// ErrNotEmpty reports that the target directory of a backup or restore contains files.
	ErrNotEmpty = errors.New("the target directory is not empty")
	// ErrUnsupported reports that the engine has no files to back up.
	ErrUnsupported = errors.New("not supported by this engine")
)

package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"strconv"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// formatVersion is the format of the files, set explicitly because Pebble defaults to its
// oldest. It is the newest stable one of v2.1.7: its log chunks distinguish a torn tail from
// damage, and its table footers have checksums. Opening an older directory upgrades it
// irreversibly, so raising this version needs a release note.
const formatVersion = pebble.FormatValueSeparation

// Sizes of Pebble's parts. A flush of 5,000 agents takes about 1 MB. Pebble would turn a batch
// larger than half a memtable into a table of its own.
const (
	memTableBytes = 16 << 20
	memTablesStop = 4 // memtables at which writes stall
	// cacheReserved is the number of memtables for which the cache has room. Pebble subtracts them
	// from the size of its cache. There are usually two, and up to memTablesStop under a flood of
	// writes. If those left nothing, each lookup of a new agent would read its Bloom filters from
	// the disk, and take the processor from the work that frees the memtables.
	cacheReserved = memTablesStop - 1
	l0Stop        = 24 // sublevels at which writes stall
	// l0Compact is twice the number of sublevels at which Pebble compacts them into the next
	// level. Pebble's default of 4 rewrites frequently updated rows with nearly every memtable.
	l0Compact      = 16
	bloomBits      = 10 // 1 % of the lookups of an unknown agent read a table
	maxCompactions = 2
	dirMode        = 0o750
)

// OpenPebble opens or creates the store in dir. An error wraps ErrLocked, ErrCorrupt or
// ErrUnreadable and names dir.
func OpenPebble(dir string, o Options) (*Store, error) {
	o = o.withDefaults()
	if dir = o.FS.PathJoin(dir); dir == "" { // cleaned, because failStopFS compares names
		dir = "."
	}
	lock, err := lockDir(dir, o)
	if err != nil {
		return nil, err
	}
	e := &pebbleEngine{
		dir:      dir,
		fs:       o.FS,
		lock:     lock,
		readOnly: o.ReadOnly,
		failure:  &failure{onFatal: o.OnFatal},
		events:   new(events),
	}
	old, err := e.open(o)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	s, err := newBufferedStore(e, old, o)
	if err != nil {
		if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrUnreadable) {
			err = fmt.Errorf("%w: %w", ErrUnreadable, err) // I/O error while reading the existing data
		}
		return nil, errors.Join(fmt.Errorf("%s: %w", dir, err), e.Close())
	}
	return s, nil
}

func newBufferedStore(e *pebbleEngine, old *migration, o Options) (*Store, error) {
	if err := e.startFilter(); err != nil {
		return nil, err
	}
	buffered, err := newBufferedEngine(e, o.WriteBufferBytes)
	if err != nil {
		return nil, err
	}
	if o.tuneBuffer != nil {
		o.tuneBuffer(buffered)
	}
	s, err := New(buffered)
	if err != nil {
		return nil, err
	}
	return s, old.complete(buffered)
}

// CheckUnlocked returns an error that wraps ErrLocked if a process has the store in dir open.
func CheckUnlocked(dir string) error {
	lock, err := lockDir(dir, Options{}.withDefaults())
	if err != nil {
		return err
	}
	return lock.Close()
}

// lockDir creates the directory and locks it.
func lockDir(dir string, o Options) (*pebble.Lock, error) {
	if !o.ReadOnly {
		if err := makeDir(o.FS, dir); err != nil {
			return nil, fmt.Errorf("storage: %s: %w: %w", dir, ErrUnreadable, err)
		}
	}
	lock, err := pebble.LockDirectory(dir, o.FS)
	var path *fs.PathError
	switch {
	case err == nil:
		return lock, nil
	case errors.As(err, &path): // the lock file cannot be created
		return nil, fmt.Errorf("storage: %s: %w: %w", dir, ErrUnreadable, err)
	default:
		return nil, fmt.Errorf("storage: %s: %w: %w", dir, ErrLocked, err)
	}
}

// open checks the directory, secures the journal that an earlier release may have left, and starts Pebble.
func (e *pebbleEngine) open(o Options) (*migration, error) {
	if err := firstError(checkFormat(o.FS, e.dir), checkFiles(o.FS, e.dir)); err != nil {
		return nil, err
	}
	old, err := beginMigration(e.dir, o)
	if err != nil {
		return nil, err
	}
	return old, e.startPebble(o)
}

func (e *pebbleEngine) startPebble(o Options) (err error) {
	opts := e.pebbleOptions(o)
	defer opts.Cache.Unref()
	defer func() {
		// Pebble panics on some damaged files.
		if r := recover(); r != nil {
			err = fmt.Errorf("storage: %s: %w: %v", e.dir, ErrCorrupt, r)
		}
	}()
	if e.db, err = pebble.Open(e.dir, opts); err != nil {
		return openError(e.dir, err)
	}
	if err := e.failure.arm(); err != nil {
		return errors.Join(openError(e.dir, err), e.db.Close())
	}
	if s := opts.Experimental.CompactionScheduler; s != nil {
		s.UpdateGetAllowedWithoutPermission() // see compactions
	}
	return nil
}

// checkFormat rejects files of a newer Pebble version. Pebble's own error for them looks like
// damage.
func checkFormat(fsys vfs.FS, dir string) error {
	text, err := atomicfs.ReadMarker(fsys, dir, "format-version")
	if err != nil {
		return fmt.Errorf("storage: %s: %w: %w", dir, ErrUnreadable, err)
	}
	version, err := strconv.ParseUint(text, 10, 32)
	if err == nil && version > uint64(formatVersion) {
		return fmt.Errorf("storage: %s: %w: file format %d was written by a newer version of clawd; this version reads formats up to %d",
			dir, ErrUnreadable, version, formatVersion)
	}
	return nil // Pebble handles a missing or damaged marker
}

// openError classifies an error of pebble.Open. An error of the operating system (permissions,
// I/O, too many open files) may be temporary. Any other error, including a missing file, means
// that the files are inconsistent.
func openError(dir string, err error) error {
	kind := ErrCorrupt
	var errno syscall.Errno
	if !pebble.IsCorruptionError(err) && errors.As(err, &errno) && errno != syscall.ENOENT {
		kind = ErrUnreadable
	}
	return fmt.Errorf("storage: %s: %w: %w", dir, kind, err)
}

// compactions returns the limits for concurrent compactions. While the engine is being opened,
// none starts unless there is a backlog: if Open fails late, Pebble releases the caches that a
// running compaction reads, and the process would crash.
func (e *pebbleEngine) compactions() (least, most int) {
	if e.failure.unarmed() {
		return 0, maxCompactions
	}
	return 1, maxCompactions
}

func (e *pebbleEngine) pebbleOptions(o Options) *pebble.Options {
	onFull := o.OnDiskFull
	if onFull == nil {
		onFull = func() {}
	}
	opts := &pebble.Options{
		Cache:                      pebble.NewCache(o.CacheBytes + cacheReserved*int64(o.MemTableBytes)),
		CompactionConcurrencyRange: e.compactions,
		EventListener:              e.events.listener(o.Logger, e.failure, e.flushEnded, e.dir),
		FS: &failStopFS{
			FS:  yieldingFS{vfs.OnDiskFull(thriftyFS{o.FS, e.dir, &e.scrubbing}, onFull), runtime.Gosched},
			dir: e.dir, failure: e.failure, events: e.events,
		},
		FormatMajorVersion:          formatVersion,
		L0CompactionThreshold:       l0Compact,
		L0StopWritesThreshold:       l0Stop,
		Lock:                        e.lock,
		Logger:                      pebbleLog{logger: o.Logger, failure: e.failure},
		MemTableSize:                o.MemTableBytes,
		MemTableStopWritesThreshold: memTablesStop,
		ReadOnly:                    o.ReadOnly,
	}
	for i := range opts.Levels {
		opts.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBits)
	}
	setCompression(opts)
	// Each changed row deletes its old entry in the index, so nearly every new table is dense with
	// tombstones. Pebble would compact each of them down through all levels, and rewrite the whole
	// index for it. slowRange compacts only the ranges in which scans meet many tombstones.
	opts.Experimental.TombstoneDenseCompactionThreshold = -1
	if o.Quiet {
		opts.Experimental.CompactionScheduler = newQuietScheduler()
	} else {
		opts.WithFSDefaults() // reports a slow disk
	}
	if o.tune != nil {
		o.tune(opts)
	}
	return opts
}

package storage

import (
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// DefaultCacheBytes is the default of Options.CacheBytes.
const DefaultCacheBytes = 32 << 20

// Options configure OpenPebble. The zero value suits production, apart from the callbacks.
type Options struct {
	// Logger receives warnings and errors of the store, and Pebble's own messages at debug
	// level. Default: discard.
	Logger *slog.Logger
	// CacheBytes is the size of the block cache, which is outside the Go heap only with cgo. Default: 32 MiB.
	// If many agents are inactive, use about a quarter of the memory limit.
	CacheBytes int64
	// MemTableBytes is the size of a memtable, and thereby of the log that a restart reads.
	// Default: 16 MiB. With small values, Pebble rotates logs, flushes and compacts even the
	// little data of a test.
	MemTableBytes uint64
	// WriteBufferBytes is the size of the journal records at which a write buffer is drained to
	// the engine. It determines half of the memory for write buffers and half of the journal
	// that a restart reads; if commits often replace the same cells, four to eight times as much.
	// Default: half of MemTableBytes.
	WriteBufferBytes int
	// Quiet spares an idle machine the timers of Pebble. The store then runs one compaction at a time,
	// and does not report a slow disk.
	Quiet bool
	// FS is the file system of the directory. Default: that of the operating system.
	FS vfs.FS
	// OnFatal is called once, with the error that stopped the Store. It runs on the goroutine
	// that detected the failure, which may hold locks of Pebble: it must return at once and
	// must not call the Store. Typically, it closes a channel.
	OnFatal func(error)
	// OnDiskFull is called when a write fails because the disk is full, before the write is
	// retried once: release the ballast here (DiskMonitor.ReleaseBallast). Writes wait for it.
	// The rules of OnFatal apply.
	OnDiskFull func()
	// ReadOnly opens an existing directory without changing it. Commits fail.
	ReadOnly bool

	// For tests: small tables and buffers, so that little data exercises all mechanisms.
	tune       func(*pebble.Options)
	tuneBuffer func(*bufferedEngine)
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.CacheBytes <= 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = memTableBytes
	}
	if o.WriteBufferBytes <= 0 {
		o.WriteBufferBytes = int(o.MemTableBytes / 2)
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	return o
}

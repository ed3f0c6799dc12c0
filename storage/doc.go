// Package storage keeps the replicated state of one node on disk: cells of counters, registers,
// the by-seq index that peers pull from, and the version vector entry of each run.
//
// Other packages drive it: internal/core/replication fills the batches, internal/cluster/flush commits
// them and watches the disk, and node opens the store.
//
// # Responsibility
//
// A Batch collects the writes of one flush or one received page. Store.Commit makes them
// visible and durable together, so that rows, their index entries and the version vector that
// covers them stay consistent after any crash. A View is a snapshot; a session with a peer
// reads from one.
//
// A Cell is the single record of one counter key: the rows of all origins, lifetime totals and
// the checkpoint of the bucket's level. A flush therefore writes one record and moves one index
// entry per agent. Cells and index entries first reach the engine as one journal record, and
// stay in a write buffer in memory until later commits have written them under their own keys. A
// value that the next flush replaces never gets such a key.
//
// # Not its responsibility
//
// The package merges nothing and decides nothing: the caller determines which rows exist, which
// are collected and when a run is sealed. It starts no goroutine of its own and bases no
// decision on the clock (Pebble does both). A failing disk never ends the process.
//
// # Concurrency
//
// Store and View are safe for concurrent use, except for Close, which must be the last call. A
// Batch belongs to one goroutine at a time. Callbacks run on the caller's goroutine, without a
// lock held, and may call the Store.
//
// # Durability
//
// When Commit(b, true) returns nil, b and all batches committed before it survive a crash of
// the process and of the machine. Commit(b, false) is visible at once; a crash, also of the
// process alone, loses it unless a later synced commit has returned. What survives is always a
// prefix of the commits.
//
// A failed write of the write-ahead log or of the manifest cannot be undone, and a retried
// fsync proves nothing. The Store then fails: it writes nothing more to the directory, every
// call returns ErrFailed, and the Store calls Options.OnFatal. The owner must exit and open the
// directory again.
//
// Checksums detect damaged bytes (Pebble's for files, one of our own for each record), and
// calls report them as ErrCorrupt. One case looks like a crash: damage in the last 32 KiB of
// the last log file reads as a torn write and discards the commits after it. Close leaves an
// empty log, so this requires a crash and damage in the same place.
package storage

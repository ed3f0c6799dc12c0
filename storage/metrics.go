package storage

import "time"

// Metrics are the exported metrics of a Store; all are zero for an engine without files.
// Counters start when the Store is opened.
type Metrics struct {
	DiskBytes        uint64 // all files of the store
	WALBytes         uint64 // live log files
	WALWritten       uint64 // bytes written to logs (counter)
	WriteBufferBytes uint64 // journal records that the write buffers keep in memory
	MemTableBytes    uint64
	L0Files          int64
	L0Sublevels      int64
	ReadAmp          int
	CompactionDebt   uint64 // estimated bytes to compact
	Compactions      int64  // counter
	Flushes          int64  // of memtables (counter)
	CacheBytes       int64
	CacheHits        int64 // counter
	CacheMisses      int64 // counter
	Tombstones       uint64
	Snapshots        int           // open views
	Stalls           uint64        // write stalls (counter)
	StallTime        time.Duration // in completed stalls (counter)
	SlowWrites       uint64        // file operations that took more than 5 s (counter)
	BackgroundFails  uint64        // failed flushes and compactions, which are retried (counter)
	Failed           bool          // see ErrFailed
}

// meter is an engine with metrics.
type meter interface{ metrics() Metrics }

// Metrics returns the current metrics. It is fast enough for every scrape.
func (s *Store) Metrics() Metrics {
	if m, ok := s.engine.(meter); ok {
		return m.metrics()
	}
	return Metrics{}
}

func (e *pebbleEngine) metrics() Metrics {
	m := Metrics{
		Stalls:          e.events.stalls.Load(),
		StallTime:       time.Duration(e.events.stallNanos.Load()),
		SlowWrites:      e.events.slow.Load(),
		BackgroundFails: e.events.backgroundErrs.Load(),
	}
	if err := e.usable(); err != nil {
		m.Failed = e.failure.err() != nil
		return m
	}
	p := e.db.Metrics()
	m.DiskBytes = p.DiskSpaceUsage()
	m.WALBytes = p.WAL.Size
	m.WALWritten = p.WAL.BytesWritten
	m.MemTableBytes = p.MemTable.Size
	m.L0Files = p.Levels[0].TablesCount
	m.L0Sublevels = int64(p.Levels[0].Sublevels)
	m.ReadAmp = p.ReadAmp()
	m.CompactionDebt = p.Compact.EstimatedDebt
	m.Compactions = p.Compact.Count
	m.Flushes = p.Flush.Count
	m.CacheBytes = p.BlockCache.Size
	m.CacheHits = p.BlockCache.Hits
	m.CacheMisses = p.BlockCache.Misses
	m.Tombstones = p.Keys.TombstoneCount
	m.Snapshots = p.Snapshots.Count
	return m
}

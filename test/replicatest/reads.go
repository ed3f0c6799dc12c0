package replicatest

import (
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
)

// Reads counts what a node reads from its disk.
type Reads struct {
	storage.Engine
	Scans, Bytes int
	AfterScan    func() // runs once, after the next scan
}

// CountReads starts the node again, on a disk that counts.
func (h *Host) CountReads(tune func(*replica.Options)) *Reads {
	reads := new(Reads)
	h.Configure(func(o *replica.Options) {
		reads.Engine = h.Disk
		store, err := storage.New(reads)
		if err != nil {
			h.World.T.Fatal(err)
		}
		o.Store = store
		tune(o)
	})
	return reads
}

// Get implements storage.Reader.
func (r *Reads) Get(key, buf []byte) (val []byte, found bool, err error) {
	val, found, err = r.Engine.Get(key, buf)
	r.Bytes += len(val) - len(buf)
	return val, found, err
}

// Scan implements storage.Reader.
func (r *Reads) Scan(lower, upper []byte, fn func(k, v []byte) bool) error {
	r.Scans++
	if after := r.AfterScan; after != nil {
		r.AfterScan = nil
		defer after()
	}
	return r.Engine.Scan(lower, upper, func(k, v []byte) bool {
		r.Bytes += len(v)
		return fn(k, v)
	})
}

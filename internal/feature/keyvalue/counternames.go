package keyvalue

import (
	"hash/fnv"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// counterNames is a filter of the keys that have had a counter on this node. Each write has to delete the counters of its key, and
// the search for them costs more than the write. Most keys never had one. The filter also saves the lookup of a missing key on disk.
type counterNames struct {
	mu       sync.Mutex
	pages    [256]*[512]uint64 // 8 million bits, allocated when they are needed
	complete bool              // it has the counters of earlier runs
	from     string            // where the scan for those continues
}

// namesPerTick bounds a step of that scan, which holds the state lock.
const namesPerTick = 5000

func bitOf(key string) (page, word, bit uint32) {
	sum := fnv.New32a()
	_, _ = sum.Write([]byte(key)) // never fails
	h := sum.Sum32()
	return h >> 24, h >> 6 & 511, h & 63
}

// fractionMark follows the key of a counter with a fraction. No key contains it.
const fractionMark = "\x00"

// add adds the key of a counter, which may have a fraction.
func (f *counterNames) add(key string, fraction bool) {
	if fraction {
		f.add(key+fractionMark, false)
	}
	page, word, bit := bitOf(key)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pages[page] == nil {
		f.pages[page] = new([512]uint64)
	}
	f.pages[page][word] |= 1 << bit
}

func (f *counterNames) mayHave(key string) bool {
	page, word, bit := bitOf(key)
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.complete || f.pages[page] != nil && f.pages[page][word]&(1<<bit) != 0
}

func (f *counterNames) mayHaveFraction(key string) bool { return f.mayHave(key + fractionMark) }

// load takes one step of the scan. It has one caller at a time.
func (f *counterNames) load(disk *storage.Store) error {
	if f.complete {
		return nil
	}
	n := 0
	err := disk.Cells(crdt.KindCounter, "", f.from, func(key string, _ *storage.Cell) bool {
		if k, fraction, err := parseCounterKey(key); err == nil {
			f.add(k.Name, fraction)
		}
		f.from, n = key, n+1
		return n < namesPerTick
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.complete = err == nil && n < namesPerTick
	return err
}

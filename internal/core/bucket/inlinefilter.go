package bucket

import "sync"

// inlineFilter is a Bloom filter of the agents that have an inline bucket which is only on disk. A
// new inline bucket must find its siblings, and a range scan costs five times as much as the call.
//
// An agent is added when a bucket leaves memory, and when the collection walk meets a bucket. Each
// walk fills a new filter, so that forgotten agents do not saturate it.
//
// Each inline limit has a bucket of its own, which also counts the consumption of the agent's other
// inline buckets, its siblings. The filter may name an agent wrongly, which only costs a scan. It
// must never miss one, or a caller would get a full bucket by changing its limit.
type inlineFilter struct {
	mu       sync.Mutex
	complete *bloom // nil until the first walk has ended
	next     *bloom // of the walk in progress
}

// bloom has 4 MiB, which are allocated in pages. With 4 million agents, 3 % of new agents match.
type bloom struct{ pages map[uint16]*[512]uint64 }

// bloomBits selects one of 1,024 pages, one of its 512 words, and four bits in that word.
func bloomBits(hash uint64) (page, word uint16, bits uint64) {
	return uint16(hash >> 54), uint16(hash >> 45 & 511), 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63) | 1<<(hash>>18&63)
}

func newBloom() *bloom { return &bloom{make(map[uint16]*[512]uint64)} }

func (b *bloom) add(hash uint64) {
	page, word, bits := bloomBits(hash)
	if b.pages[page] == nil {
		b.pages[page] = new([512]uint64)
	}
	b.pages[page][word] |= bits
}

// add takes the hash of an agent.
func (f *inlineFilter) add(hash uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.next.add(hash)
	if f.complete != nil {
		f.complete.add(hash)
	}
}

func (f *inlineFilter) mayHave(hash uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.complete == nil {
		return true
	}
	page, word, bits := bloomBits(hash)
	words := f.complete.pages[page]
	return words != nil && words[word]&bits == bits
}

func (f *inlineFilter) endWalk() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.complete = f.next
	f.next = newBloom()
}

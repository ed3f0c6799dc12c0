package policy

import (
	"runtime"
	"strings"
	"sync"
	"weak"

	"github.com/openclaw/clawd/ratelimit"
)

// inlineLimits compiles the limits that callers send with their requests, once for all buckets with
// the same limit. Callers may send any number of different limits, so it refers to the results
// weakly: an entry goes when no bucket uses it any more.
type inlineLimits struct {
	// compiled maps an encoded limit to a weak.Pointer[ratelimit.Compiled]. The cleanup of each
	// result refers to this map. If the map were a part of the Set, one inline limit in use would
	// keep the whole Set in memory, with all its policies.
	compiled *sync.Map
}

func newInlineLimits() inlineLimits { return inlineLimits{new(sync.Map)} }

// of returns the policy that a bucket's key encodes, nil if it is invalid.
func (p *inlineLimits) of(encoded string) *ratelimit.Compiled {
	if c := p.known(encoded); c != nil {
		return c
	}
	limit, err := ratelimit.ParseInline(encoded)
	if err != nil {
		return nil
	}
	encoded = strings.Clone(encoded) // it is a part of a longer key
	c := ratelimit.CompileInline(limit)
	w := weak.Make(c)
	compiled := p.compiled
	compiled.Store(encoded, w) // either of two concurrent results is correct
	runtime.AddCleanup(c, func(encoded string) { compiled.CompareAndDelete(encoded, w) }, encoded)
	return c
}

func (p *inlineLimits) known(encoded string) *ratelimit.Compiled {
	w, ok := p.compiled.Load(encoded)
	if !ok {
		return nil
	}
	return w.(weak.Pointer[ratelimit.Compiled]).Value()
}

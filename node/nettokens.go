package node

import (
	"strings"
	"sync"
)

// netTokens feeds counters, which cannot fall, with consumption less refunds. A reservation of
// 100,000 tokens that has used 1,000 would otherwise count in full.
type netTokens struct {
	mu       sync.Mutex
	returned map[string]int64 // by tenant: refunds that later consumption has yet to make up for
}

// gain returns how much the counter of a tenant grows by an amount, which is negative for a refund.
func (t *netTokens) gain(tenant string, amount int64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	amount -= t.returned[tenant]
	if amount >= 0 {
		delete(t.returned, tenant)
		return uint64(amount)
	}
	if t.returned == nil {
		t.returned = make(map[string]int64)
	}
	t.returned[strings.Clone(tenant)] = -amount
	return 0
}

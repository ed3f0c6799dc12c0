package replica

import "github.com/openclaw/clawd/ratelimit"

// PolicyTable returns the present policies of a tenant, for callers that treat agents without a policy differently.
func (t *cellTable) PolicyTable(tenant string) *ratelimit.Table {
	return t.policies.Load().Table(tenant)
}

// Charge takes what was consumed already, without a usage event. What a bucket lacks becomes debt.
func (r *Replica) Charge(now Instant, q *Request) error {
	r.merge.Lock()
	defer r.merge.Unlock()
	_, err := r.charge(now, q)
	return err
}

package flush

import "time"

// Each push of urgent rows uses up some time of an allowance that refills with the clock. A few
// agents at their limits therefore reach the peers at once, and many share fewer and larger
// pushes, down to the periodic flush alone.
const (
	urgentAllowance = 500 * time.Millisecond
	urgentPushCost  = 4 * time.Millisecond
	urgentRowCost   = 500 * time.Microsecond
	urgentFlushCost = 20 * time.Millisecond
)

// urgentPace bounds the rate of urgent pushes.
type urgentPace struct {
	paidUntil time.Time
	resume    <-chan time.Time // nil unless the allowance is used up
}

// spend returns how long the next push has to wait.
func (p *urgentPace) spend(now time.Time, cost time.Duration) time.Duration {
	if p.paidUntil.Before(now) {
		p.paidUntil = now
	}
	p.paidUntil = p.paidUntil.Add(cost)
	return max(p.paidUntil.Sub(now)-urgentAllowance, 0)
}

// urgentRows signals that pushUrgent is due. It is nil during a pause.
func (f *Flusher) urgentRows() <-chan struct{} {
	if f.urgent.resume != nil {
		return nil
	}
	return f.Replica.Buckets.Flusher.UrgentRows()
}

// pushUrgent sends the rows of buckets that are close to their limits.
func (f *Flusher) pushUrgent() {
	p, needsFlush := f.Replica.Peers.PublishUrgent(f.Now())
	f.send(&p)
	cost := urgentPushCost + time.Duration(rowsOf(p.Pages))*urgentRowCost
	if needsFlush && !f.Replica.Node.Lagging() {
		f.Replica.Node.RequestFlush()
		cost = urgentFlushCost
	}
	if pause := f.urgent.spend(time.Now(), cost); pause > 0 {
		f.urgent.resume = time.After(pause)
	}
}

package waiting

import (
	"sync"
	"time"
)

// Order applies the fair order to callers that are denied and ask again, as the model calls in a
// pool without an upstream are. The zero value is ready for use.
type Order struct {
	mu      sync.Mutex
	pool    party
	waiting map[*party]int64 // until when each agent keeps its place, ns
	sweptAt int64
}

// A denied caller asks again after at most OrderPoll, and keeps its place for placeLife.
const (
	OrderPoll = 100 * time.Millisecond
	placeLife = int64(4 * OrderPoll)
)

// Enter gives an agent a place, and reports whether it goes first.
func (o *Order) Enter(now int64, path []Share) (first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now-o.sweptAt >= int64(OrderPoll) {
		o.sweptAt = now
		for agent, until := range o.waiting {
			if now >= until {
				o.leave(agent)
			}
		}
		o.pool.forgetIdle(now)
	}
	agent := o.pool.find(now, path)
	if len(o.waiting) == 0 {
		return true
	}
	o.keep(now, agent, 0)
	next, _ := o.pool.next(now, func(*party) bool { return true })
	return next == agent
}

// Denied notes that the pool has no room for the first agent before some time has passed.
func (o *Order) Denied(now int64, path []Share, wait time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.keep(now, o.pool.find(now, path), min(wait, time.Minute))
}

func (o *Order) keep(now int64, agent *party, wait time.Duration) {
	if o.waiting == nil {
		o.waiting = make(map[*party]int64)
	}
	if agent.open == 0 {
		agent.open = 1
		agent.beginWaiting()
	}
	o.waiting[agent] = now + int64(wait) + placeLife
}

// Leave ends the place of an agent, which has received some tokens.
func (o *Order) Leave(now int64, path []Share, tokens float64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	agent := o.pool.find(now, path)
	agent.serve(now, tokens)
	o.leave(agent)
}

func (o *Order) leave(agent *party) {
	agent.open = 0
	agent.endWaiting()
	delete(o.waiting, agent)
}

// Correct adds what a call has used beyond the tokens of Leave.
func (o *Order) Correct(now int64, path []Share, tokens float64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pool.find(now, path).charge(tokens, nil)
}

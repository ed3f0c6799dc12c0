package mlrefill

import "testing"

// saturatedDownstream gets more requests than its capacity, through a limiter that allows a
// queue of 0.1 s like a pool does.
type saturatedDownstream struct {
	downstream
	c       *Capacity
	service float64 // latency without a queue, seconds
	longest float64 // queue delay
	sent    float64
}

func (p *saturatedDownstream) seconds(n int) {
	for range n {
		room := p.c.Rate() + max(allowed*p.c.Rate()-p.queue, 0)
		if delay := p.queue / p.takes; delay > allowed {
			room = p.c.Rate() - p.c.ExcessDelay(delay, allowed)*p.c.Rate()
		}
		p.sent += max(room, 0)
		p.c.ObserveAdmitted(max(room, 0), 1)
		r := p.downstream.second(max(room, 0), true)
		r.Latency += p.service
		p.longest = max(p.longest, p.queue/p.takes)
		p.c.Report(r)
	}
}

// A permanent queue must not become the baseline. Otherwise another queue would be allowed on
// top of it every few minutes.
func TestAPermanentQueueIsNotTheBaseline(t *testing.T) {
	c := NewCapacity(1000)
	p := &saturatedDownstream{downstream: downstream{takes: 400}, c: c}
	p.seconds(60)
	p.longest, p.sent = 0, 0
	p.seconds(3600)
	if p.longest > 0.2 {
		t.Errorf("queue delay %.3f s, at most 0.1 s is allowed", p.longest)
	}
	if p.sent < 0.98*3600*400 {
		t.Errorf("%.0f requests a second were admitted, the capacity is 400", p.sent/3600)
	}
	if least := c.latency.min(); least > 0.07 {
		t.Errorf("baseline %.3f s, want 0.05", least)
	}
}

// A downstream that becomes slower at the same capacity gets a new baseline once a probe has
// shown that it includes no queue.
func TestSlowerDownstreamGetsNewBaseline(t *testing.T) {
	c := NewCapacity(400)
	p := &saturatedDownstream{downstream: downstream{takes: 400}, c: c}
	p.seconds(200)
	p.service = 0.06
	p.seconds(400)
	if least := c.latency.min(); least < 0.1 || least > 0.13 {
		t.Errorf("baseline %.3f s, want 0.11", least)
	}
	if c.Rate() < 380 {
		t.Errorf("Ĝ is %v, want 400", c.Rate())
	}
}

func TestProbeEndsWithoutReports(t *testing.T) {
	c := NewCapacity(1000)
	c.probe.active, c.probe.rate = true, 500
	if c.Rate() != 500 {
		t.Fatalf("Ĝ %v", c.Rate())
	}
	for range maxProbeSeconds + 1 {
		c.ObserveAdmitted(500, 1)
	}
	if c.Rate() != 1000 {
		t.Errorf("Ĝ is %v without reports", c.Rate())
	}
}

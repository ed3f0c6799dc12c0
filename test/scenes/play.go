package scenes

import "net/http"

// play is one run of a scene. It carries requests between the callers, a limiter and the upstream.
type play struct {
	*scene
	clock
	result
	limiter      limiter
	upstream     upstream
	workers      map[*model]*semaphore // the static limits on batches
	readsHeaders bool
	network      dice
}

type upstream interface {
	receive(*request)
	cancel(*request)
}

type limiter interface {
	// ask leads to play.forward or play.deny, unless the request ends before.
	ask(*request)
	// observe is called at the first token of a stream, and at the end of each request.
	observe(*request)
}

// request is one attempt at a call.
type request struct {
	*call
	luck    float64
	node    int
	askedAt float64
	done    func()

	sent, hasSlot, generating, ended bool
	status                           int // 0 = the caller has given up
	headers                          map[string]string
	retryAfter                       float64
}

func newPlay(s *scene) *play {
	p := &play{scene: s, result: newResult(s), network: newDice(s.seed, 1), workers: make(map[*model]*semaphore)}
	p.limiter = noLimiter{p}
	p.upstream = newProvider(p)
	if s.models[0].slots > 0 {
		p.upstream = newServer(p)
	}
	return p
}

func (p *play) run() *result {
	for i, a := range p.agents {
		p.startAgent(a, uint64(i))
	}
	p.runUntil(p.seconds)
	return &p.result
}

// transmit delays a message about a request, so that messages can overtake each other.
func (p *play) transmit(r *request, arrive func()) {
	p.after(0.0005+0.001*p.network.Float64(), func() {
		if !r.ended {
			arrive()
		}
	})
}

func (p *play) forward(r *request) {
	r.sent = true
	p.transmit(r, func() { p.upstream.receive(r) })
}

func (p *play) deny(r *request, retryAfter float64) {
	if r.agent.isChat() {
		p.deniedChats++
	}
	r.retryAfter = retryAfter
	p.finish(r, http.StatusTooManyRequests)
}

func (p *play) firstToken(r *request) {
	p.transmit(r, func() {
		r.generating = true
		r.status = http.StatusOK
		r.firstByteAt = p.now
		p.limiter.observe(r)
	})
}

func (p *play) finish(r *request, status int) {
	p.transmit(r, func() { p.end(r, status) })
}

func (p *play) end(r *request, status int) {
	r.ended = true
	r.status = status
	if !r.generating {
		r.firstByteAt = p.now
	}
	p.limiter.observe(r)
	r.done()
}

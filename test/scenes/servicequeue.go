package scenes

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/waiting"
)

// learningPool takes turns in a pool that learns its slots, as a middleware does.
type learningPool struct {
	play      *servicePlay
	queue     *waiting.Queue
	customers [quietCustomers + 1][]waiting.Share
	states    []wire.TurnState // of each request
	startedAt []float64
	open      []int // the requests that may need a renewal
}

// withLearnedSlots plays the scene with the queue of a node. trace may be nil.
func (s *serviceScene) withLearnedSlots(trace io.Writer) float64 {
	p := newServicePlay(s)
	l := &learningPool{play: p, states: make([]wire.TurnState, len(s.requests)), startedAt: make([]float64, len(s.requests))}
	for i := range l.customers {
		l.customers[i] = []waiting.Share{{Name: fmt.Sprint("customer", i), Weight: 1}}
	}
	l.queue = waiting.NewQueue(p.mono(), forecastModel, waiting.Learned{})
	l.queue.Bounds = waiting.Bounds{LearnsSlots: true, Wait: time.Duration(s.maxWait() * float64(time.Second))}
	// To save processor time, slow services have fewer ticks than a node, and renewals come late.
	p.every(max(0.02, s.work/4), func() {
		l.queue.Tick(p.mono())
		l.wake()
	})
	p.every(wire.TurnLease.Seconds()-1, l.renew)
	if trace != nil {
		p.every(s.length/100, func() {
			q := l.queue.Status(p.mono(), 0)
			fmt.Fprintf(trace, "%.2f s: %d running, %d waiting, %d refused; %d slots (%s)\n",
				p.now, q.Running, q.Waiting, q.Refused, q.Slots, q.LearnedSlots.Reason)
		})
	}
	return p.run(l)
}

func (l *learningPool) arrive(request int) {
	l.states[request] = wire.TurnWaiting
	l.open = append(l.open, request)
	l.send(request)
	l.wake()
}

func (l *learningPool) end(request int) {
	l.states[request] = wire.TurnEnded
	l.send(request)
	l.wake()
}

func (l *learningPool) isOver(request int) bool {
	return l.states[request] != wire.TurnWaiting && l.states[request] != wire.TurnRunning
}

func (l *learningPool) renew() {
	l.open = slices.DeleteFunc(l.open, l.isOver)
	for _, request := range l.open {
		l.send(request)
	}
	l.wake()
}

// send tells the queue the state of a request, and starts the request if it has got its turn.
func (l *learningPool) send(request int) {
	p := l.play
	t := wire.Turn{ID: strconv.Itoa(request), State: l.states[request]}
	if t.State == wire.TurnEnded {
		t.InputTokens = max(int64(1000*(p.now-reportLag-l.startedAt[request])), 1)
	}
	answer := l.queue.Update(p.mono(), l.customers[p.requests[request].customer], &t, uint64(request))
	if t.State != wire.TurnWaiting {
		return
	}
	l.states[request] = answer
	if answer == wire.TurnRunning {
		l.startedAt[request] = p.now
		p.start(request)
	}
}

// wake asks again for the requests that have stopped waiting. The news names each request as its Via.
func (l *learningPool) wake() {
	for news := l.queue.TakeNews(); len(news) > 0; news = l.queue.TakeNews() {
		for _, one := range news {
			if request := int(one.Via); l.states[request] == wire.TurnWaiting {
				l.send(request)
			}
		}
	}
}

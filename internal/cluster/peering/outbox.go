package peering

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// outbox is the bounded queue of pushes to one peer, and the goroutine that
// sends them. A push that does not fit or does not arrive is dropped: the next
// page then is a gap for the peer, which pulls what it lacks.
type outbox struct {
	queue   chan push
	bytes   atomic.Int64 // in the queue
	cancel  context.CancelFunc
	stopped chan struct{}
	hurried chan struct{} // see hurry

	// Only the goroutine of the outbox uses these.
	isBehind bool
	lastSent time.Time
}

// push is the framed pages of one flush or several.
type push struct {
	frames  []byte
	content content
	flushed time.Time // of the first page
	asks    bool      // for an answer, even if none is due
	mayWait bool      // for further pushes; see gatherFor
}

// gatherFor is the least time between two pushes for which nobody waits. Each settlement causes a
// flush, and to wake a peer costs several times as much as to merge that settlement. At 500
// settlements a second, a peer therefore gets 50 messages with ten settlements each. A single
// settlement after a pause leaves at once.
const gatherFor = 20 * time.Millisecond

// Bounds of an outbox: how many flushes and bytes wait in it, how much goes into one request, and how long it rests after a
// failure. A node may flush some thousand times per second, and goes on while a peer confirms a push.
const (
	outboxPushes  = 1024
	outboxBytes   = 32 << 20
	OutboxBody    = 512 << 10
	outboxRecover = 200 * time.Millisecond
)

// delivery is what an outbox needs from its owner.
type delivery interface {
	// ready returns when the peer is authenticated, or when ctx ends.
	ready(ctx context.Context)
	// send delivers framed pages.
	send(ctx context.Context, next push) error
	// dropped counts pushes that were given up.
	dropped(pushes int)
	// close releases the connection when the outbox ends.
	close()
}

func newOutbox(g *task.Group, name string, d delivery) *outbox {
	ctx, cancel := context.WithCancel(g.Context())
	o := &outbox{queue: make(chan push, outboxPushes), cancel: cancel, stopped: make(chan struct{}), hurried: make(chan struct{}, 1)}
	g.Go(name, func(context.Context) error {
		defer close(o.stopped)
		o.run(ctx, d)
		return nil
	})
	return o
}

// offer queues framed pages without waiting; false means the queue is full.
func (o *outbox) offer(next push) bool {
	if o.bytes.Load() >= outboxBytes {
		return false
	}
	next.flushed = time.Now()
	select {
	case o.queue <- next:
		if queued := o.bytes.Add(int64(len(next.frames))); !next.mayWait || queued >= OutboxBody {
			o.hurry()
		}
		return true
	default:
		return false
	}
}

// hurry sends the pushes that wait for further ones.
func (o *outbox) hurry() { task.Signal(o.hurried) }

// awaitMore waits until gatherFor has passed since the last push, or until hurry is called.
func (o *outbox) awaitMore(ctx context.Context) {
	left := gatherFor - time.Since(o.lastSent)
	if left <= 0 {
		return
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-o.hurried:
	case <-ctx.Done():
	}
}

// waits reports whether a push is yet to be sent. The queue is empty while it hands a push to a sender that has not been scheduled.
func (o *outbox) waits() bool { return len(o.queue) > 0 || o.bytes.Load() > 0 }

// taken notes that framed pages have left the queue, and returns them.
func (o *outbox) taken(p push) []byte {
	o.bytes.Add(-int64(len(p.frames)))
	return p.frames
}

// close stops the sender and waits for it.
func (o *outbox) close() {
	o.cancel()
	<-o.stopped
}

func (o *outbox) run(ctx context.Context, d delivery) {
	defer d.close()
	d.ready(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-o.queue:
			if first.mayWait {
				o.awaitMore(ctx)
			}
			o.lastSent = time.Now()
			if err := o.deliver(ctx, d, first); err != nil && ctx.Err() == nil {
				d.dropped(o.empty())
				task.Sleep(ctx, outboxRecover)
			}
		}
	}
}

// deliver sends a push with those that wait behind it. A peer that is behind gets only the newest
// state of each row, so a slow link gets fewer updates instead of an ever longer queue. The outbox
// then waits for each answer, because it cannot condense what is in the buffer of a socket.
func (o *outbox) deliver(ctx context.Context, d delivery, first push) error {
	began := time.Now()
	if !o.isBehind {
		err := d.send(ctx, o.gather(first, OutboxBody))
		o.isBehind = time.Since(began) >= slowPush
		return err
	}
	all := o.gather(first, backlogBytes)
	bodies, isShorter, err := condense(all.frames)
	for i := 0; i < len(bodies) && err == nil; i++ {
		err = d.send(ctx, push{frames: bodies[i], content: all.content, flushed: first.flushed, asks: isShorter && i == len(bodies)-1})
	}
	o.isBehind = isShorter || time.Since(began) >= slowPush
	return err
}

// gather adds queued pages to a push until it has a number of bytes.
func (o *outbox) gather(all push, bytes int) push {
	all.frames = slices.Clip(o.taken(all)) // The queue's slices are shared by all outboxes, so the first append has to copy.
	select {
	case <-o.hurried: // It was for the pushes that leave now.
	default:
	}
	for len(all.frames) < bytes {
		select {
		case more := <-o.queue:
			all.frames = append(all.frames, o.taken(more)...)
			all.content |= more.content
		default:
			return all
		}
	}
	o.hurry() // The rest of the queue has waited already.
	return all
}

// empty deletes the queue: after a lost push, the peer would reject its pages.
func (o *outbox) empty() (n int) {
	for {
		select {
		case p := <-o.queue:
			o.taken(p)
			n++
		default:
			return n
		}
	}
}

package sidecar

import (
	"context"
	"errors"
	"io"
	"time"
)

// A call does not simply last as long as the request of its program. It ends earlier if its key or its agent may not go on, and
// later if its usage is still to come.

// After its program has left, a call goes on for at most usageTime if only the usage is missing, and for at most answerTime if the
// sidecar needs the whole answer.
const usageTime, answerTime = 5 * time.Second, 10 * time.Minute

// begin returns the context of a call. Call finish when the handler returns.
func (c *call) begin(program context.Context) context.Context {
	ctx, interrupt := context.WithCancelCause(context.WithoutCancel(program))
	c.done, c.interrupt = ctx.Done(), interrupt
	c.forgetProgram = context.AfterFunc(program, c.awaitUsage)
	return ctx
}

func (c *call) finish() {
	if c.unwatch != nil {
		c.unwatch()
	}
	c.forgetProgram()
	c.interrupt(nil)
}

// endedError is why the sidecar has ended a call.
type endedError struct{ error }

// endedBy returns why the sidecar has ended the call with a context, or nil.
func endedBy(ctx context.Context) error {
	ended, _ := errors.AsType[endedError](context.Cause(ctx))
	return ended.error
}

// watch ends a call when its key is no longer valid or its agent is stopped, also while it waits for a limit.
func (c *call) watch() {
	s := c.server
	tenant := c.hold.Tenant
	agent := c.hold.Agent
	mayContinue := func() error { return s.opts.Limiter.MayContinue(&Hold{Tenant: tenant, Agent: agent}) }
	c.unwatch = s.gateway.Watch(c.caller, mayContinue, func(cause error) { c.interrupt(endedError{cause}) })
}

// needsAnswer reports whether the sidecar reads the answer to its end even without the program. A
// provider finishes and charges an answer that is not streamed, and a strict limit must also count the
// hidden reasoning of a stream. Only the answer names a response in the background. A self-hosted
// server stops with its connection.
func (c *call) needsAnswer() bool {
	return c.meter.awaited && !c.to.free && !c.selfHosted.Load() || c.meter.expects.background
}

// awaitUsage ends a call after its client has disconnected. It may first wait for the provider to report the usage.
func (c *call) awaitUsage() {
	defer c.interrupt(nil)
	wait := usageTime
	switch {
	case !c.sent.Load(): // until then, the handler still changes the call
		return
	case c.settled.Load():
		return
	case c.needsAnswer():
		wait = answerTime
	case !c.meter.finished.Load():
		return
	}
	select {
	case <-time.After(wait):
	case <-c.done:
	case <-c.server.closing.Done():
	}
}

// outliving is the body of an answer that the meter may still need when the program has left.
type outliving struct {
	io.ReadCloser
	call  *call
	ended bool
}

func (o *outliving) Read(p []byte) (int, error) {
	n, err := o.ReadCloser.Read(p)
	o.ended = err != nil
	return n, err
}

func (o *outliving) Close() error {
	if c := o.call; !o.ended && (c.needsAnswer() || c.meter.finished.Load()) {
		go c.awaitUsage() // a program that only does not read has not ended its request
		for p := make([]byte, copyBytes); !o.ended && c.hold.Tokens > 0 && !c.meter.pending(); {
			_, _ = o.Read(p) // the meter reads along
		}
	}
	return o.ReadCloser.Close()
}

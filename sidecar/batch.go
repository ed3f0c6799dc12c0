package sidecar

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/openclaw/clawd/internal/feature/modelcall"
)

// A batch of messages keeps its hold until it has results. The sidecar fetches them by itself, because Anthropic's clients read them
// from the provider's own address, whatever their base URL is.

type batchName struct{ tenant, upstream, id string }

// openBatches are the batches whose holds are open. The zero value is empty.
type openBatches struct {
	byName sync.Map // of batchName to *batch
}

type batch struct {
	mu   sync.Mutex // one look at a time, and one settlement
	call *call
}

// open adds a batch. The result follows the batch, and bills its estimate if that ends without results.
func (o *openBatches) open(c *call) (finish func()) {
	b, name := &batch{call: c}, batchName{c.hold.Tenant, c.to.name, strings.ToLower(c.meter.id)}
	o.byName.Store(name, b)
	return func() {
		c.poll(b.look)
		o.byName.CompareAndDelete(name, b)
		b.mu.Lock()
		defer b.mu.Unlock()
		if !c.settled.Load() {
			c.end(c.used())
		}
	}
}

// refresh looks at the batch that a request names, if there is one. So a batch is billed before its program can delete it or exit.
func (o *openBatches) refresh(ctx context.Context, c *call) {
	if b, isOpen := o.byName.Load(batchName{c.hold.Tenant, c.to.name, objectPathOf(c.route.path).id}); isOpen {
		b.(*batch).look(ctx)
	}
}

// look settles the batch if it has ended.
func (b *batch) look(ctx context.Context) (found, finished bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.call
	if c.settled.Load() {
		return true, true
	}
	if status := b.status(ctx); status != "ended" {
		return status != "", false
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	results := c.inquire(ctx, http.MethodGet, c.storedPath()+"/results", nil)
	if results == nil {
		return false, false
	}
	defer func() { _ = results.Close() }() // It is only read.
	runs, count, err := readResults(results, c.newBuffer())
	switch {
	case err != nil:
		return false, false
	case count < c.meter.expects.requests: // Another download would not tell more.
		c.end(c.used())
	case len(runs) == 0:
		c.cancel()
	default:
		answer := modelcall.Answer{Usage: runs.Sum(), Stated: true, Tier: []byte(c.meter.expects.tier)}
		answer.Tools.Runs = runs.IfSeveral()
		c.meter.add(&answer)
		c.end(c.used())
	}
	return true, true
}

// status returns "" if the provider does not tell.
func (b *batch) status(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, inquiryTime)
	defer cancel()
	body := b.call.inquire(ctx, http.MethodGet, b.call.storedPath(), nil)
	if body == nil {
		return ""
	}
	defer func() { _ = body.Close() }() // It is only read.
	var answer struct {
		Status string `json:"processing_status"`
	}
	_ = json.NewDecoder(io.LimitReader(body, maxMember)).Decode(&answer) // An error leaves the status empty.
	return answer.Status
}

// readResults keeps one line at a time. count is the number of requests whose cost it has found.
func readResults(results io.Reader, line buffer) (runs modelcall.Runs, count uint64, err error) {
	defer line.release()
	for lines := bufio.NewReader(results); ; {
		part, err := lines.ReadSlice('\n')
		if !line.add(part) {
			return nil, 0, errTooLarge
		}
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if runs.AddResult(line.data) {
			count++
		}
		line.data = line.data[:0]
		if errors.Is(err, io.EOF) {
			return runs, count, nil
		}
		if err != nil {
			return nil, 0, err
		}
	}
}

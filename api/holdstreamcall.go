package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/api/holdstream"
)

var errStreamsFull = fmt.Errorf("%w: too many settlements wait for the disk: repeat the call", ErrUnavailable)

// streamCall is a call in progress.
type streamCall struct {
	number uint64
	series *series
	began  time.Time
}

// run answers a call, or has it answered later. It returns an error if the key of the stream has become invalid.
func (s *holdStream) run(ctx context.Context, line *holdstream.Call) error {
	c := streamCall{number: line.Number, series: &s.opening, began: s.Now()}
	if line.Operation == holdstream.End {
		c.series = &s.ending
	}
	defer s.recovered(c)
	tenant, err := s.admit(c.began)
	if err == nil {
		err = s.dispatch(ctx, c, line, tenant)
	}
	if err == nil {
		return nil
	}
	AwaitBackPressure(err, s.Stopping) // pauses the whole stream
	s.refuse(c, err)
	if errors.Is(err, ErrUnauthorized) {
		return err
	}
	return nil
}

func (s *holdStream) admit(now time.Time) (tenant string, err error) {
	if s.Gate == nil {
		return DefaultTenant, nil
	}
	caller, err := identify(s.Gate, s.request, now)
	if err != nil {
		return "", err
	}
	return authorise(caller, access.Consume, now)
}

// dispatch answers a call now or later, unless it returns an error.
func (s *holdStream) dispatch(ctx context.Context, c streamCall, line *holdstream.Call, tenant string) error {
	call := newHoldCall()
	defer call.release()
	call.buf.Write(line.Body) // the next reader reuses the memory of the line
	call.tenant, call.name, call.body = tenant, line.Name, call.buf.Bytes()
	switch line.Operation {
	case holdstream.Open:
		return s.open(ctx, c, call)
	case holdstream.End:
		return s.end(c, call)
	}
	return Invalid("operation", "must be %s or %s", holdstream.Open, holdstream.End)
}

func (s *holdStream) open(ctx context.Context, c streamCall, call *holdCall) error {
	if err := checkNewName("agent", call.name, MaxNameBytes); err != nil {
		return err
	}
	if err := s.holds.answerOpening(ctx, call); err != nil {
		return err
	}
	if !s.reply(c, call.status, call.out) && call.decision.Allowed {
		call.settlement.Tenant, call.settlement.Final = call.tenant, true
		_, _ = s.holds.EndHold(call.decision.ID, &call.settlement) // no client knows its ID; after an error it expires
	}
	return nil
}

// end ends a hold, and has the call answered when that is durable.
func (s *holdStream) end(c streamCall, call *holdCall) error {
	if err := call.readSettlement(); err != nil {
		return err
	}
	if !call.settlement.Final {
		return Invalid("final", "must be true")
	}
	if s.waiting.Load() >= maxStreamCalls {
		return errStreamsFull
	}
	flush, err := s.holds.EndHold(call.name, &call.settlement)
	if err != nil {
		return err
	}
	s.waiting.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		s.holds.RequestFlush(flush)
	}
	if s.unflushed[flush] == nil {
		s.calls.Go(func() { s.confirm(flush) })
	}
	s.unflushed[flush] = append(s.unflushed[flush], c)
	return nil
}

// confirm answers the calls that wait for a flush.
func (s *holdStream) confirm(flush uint64) {
	err := s.holds.AwaitFlush(s.ctx, flush)
	s.mu.Lock()
	calls := s.unflushed[flush]
	delete(s.unflushed, flush)
	s.mu.Unlock()
	s.waiting.Add(-int64(len(calls)))
	for _, c := range calls {
		if err != nil {
			s.refuse(c, err)
		} else {
			s.reply(c, http.StatusNoContent, nil)
		}
	}
	s.conn.FlushSoon()
}

func (s *holdStream) recovered(c streamCall) {
	if p := recover(); p != nil {
		s.metrics.panics.Inc()
		s.refuse(c, fmt.Errorf("panic: %v\n%s", p, debug.Stack()))
	}
}

func (s *holdStream) refuse(c streamCall, err error) {
	p, internal := problemOf(err)
	p.RequestID = s.RequestID()
	if internal {
		s.Logger.LogAttrs(s.ctx, slog.LevelError, "request failed", slog.String("request_id", p.RequestID), slog.Any("error", err))
	}
	s.reply(c, p.Status, appendJSON(nil, p))
}

// reply counts, logs and buffers an answer. It returns false if the stream has ended.
func (s *holdStream) reply(c streamCall, status int, body []byte) bool {
	sent := s.conn.Answer(&holdstream.Answer{Number: c.number, Status: status, Body: bytes.TrimSuffix(body, []byte{'\n'})})
	took := s.Now().Sub(c.began)
	c.series.observe(status, took, c.series == &s.ending) // which waits for the next flush on purpose
	if s.Access.wants(status) {
		s.Access.write(s.ctx, &accessLine{method: http.MethodGet, path: holdstream.Path, status: status, took: took, remote: s.request.RemoteAddr})
	}
	return sent
}

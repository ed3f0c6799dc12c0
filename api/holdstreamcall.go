package api

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/holdstream"
)

var errStreamsFull = fmt.Errorf("%w: too many settlements wait for the disk: repeat the call", ErrUnavailable)

// streamCall is a call in progress.
type streamCall struct {
	number uint64
	series *series
	began  time.Time
}

// run answers a call, or has it answered later. It returns an error if the key of the stream has become invalid.
func (s *holdStream) run(r *reader, line *holdstream.Call) error {
	c := streamCall{number: line.Number, series: &s.opening, began: s.Now()}
	if line.Operation == holdstream.End {
		c.series = &s.ending
	}
	defer s.recovered(c)
	caller, err := s.admit(c.began)
	if err == nil {
		err = s.dispatch(r, c, line, caller)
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

func (s *holdStream) admit(now time.Time) (caller *access.Caller, err error) {
	if s.Gate == nil {
		return nil, nil
	}
	if caller, err = identify(s.Gate, s.request, now); err == nil {
		_, err = authorise(caller, access.Adjust, now)
	}
	return caller, err
}

// dispatch answers a call now or later, unless it returns an error.
func (s *holdStream) dispatch(r *reader, c streamCall, line *holdstream.Call, caller *access.Caller) error {
	call := newHoldCall()
	defer call.release()
	call.buf.Write(access.MaskBytes(line.Body)) // the next reader reuses the memory of the line
	call.caller, call.tenant, call.name, call.body = caller, tenantName(caller), line.Name, call.buf.Bytes()
	key, once := strings.CutPrefix(line.Operation, holdstream.OpenOnce)
	switch {
	case line.Operation == holdstream.End:
		return s.end(r, c, call)
	case line.Operation != holdstream.Open && !once:
		return Invalid("operation", "must be %s, %sKEY or %s", holdstream.Open, holdstream.OpenOnce, holdstream.End)
	}
	if err := checkNewName("agent", call.name, MaxNameBytes); err != nil {
		return err
	}
	if once {
		return s.openOnce(r, c, call, key)
	}
	return s.open(r, c, call)
}

// openOnce opens a hold as the equal request with an idempotency key does, so that each can repeat the other.
func (s *holdStream) openOnce(r *reader, c streamCall, call *holdCall, key string) error {
	if key == "" || len(key) > maxOnceKey || !printable(key) {
		return Invalid("operation", "must end with a key of 1 to %d visible ASCII characters", maxOnceKey)
	}
	if err := PermitAgent(call.caller, call.name); err != nil { // before a stored answer
		return err
	}
	path := "/v1/agents/" + url.PathEscape(call.name) + "/reservations"
	call.once = newOnce(call.caller, key, requestDigest(http.MethodPost, path, "", call.body))
	was, err := s.Public.BeginOnce(s.ctx, call.once)
	if err != nil {
		return err
	}
	if was != nil {
		_, body, _ := bytes.Cut(was, []byte("\r\n\r\n"))
		s.reply(c, http.StatusCreated, body) // only granted holds are stored
		return nil
	}
	defer s.Public.EndOnce(call.once)
	if err := s.answerOpening(r, call); err != nil {
		return err
	}
	if !s.reply(c, call.status, call.out) && call.admission.Answer.Allowed {
		_ = s.holds.WithdrawHold(call.once) // no client knows its ID; after an error it expires
	}
	return nil
}

func (s *holdStream) open(r *reader, c streamCall, call *holdCall) error {
	if err := s.answerOpening(r, call); err != nil {
		return err
	}
	if !s.reply(c, call.status, call.out) && call.admission.Answer.Allowed {
		call.settlement.Tenant, call.settlement.Final = call.tenant, true
		_, _ = s.holds.EndHold(call.admission.Answer.ID, &call.settlement) // no client knows its ID; after an error it expires
	}
	return nil
}

func (s *holdStream) answerOpening(r *reader, call *holdCall) error {
	if err := s.holds.readOpening(call); err != nil {
		return err
	}
	return s.promptly(r, call, s.holds.open)
}

// end ends a hold, and has the call answered when that is durable.
func (s *holdStream) end(r *reader, c streamCall, call *holdCall) error {
	if err := call.readSettlement(); err != nil {
		return err
	}
	if !call.settlement.Final {
		return Invalid("final", "must be true")
	}
	if !s.waiting.Take(s.tenant, 1) {
		return errStreamsFull
	}
	call.ending.Cancels = call.settlement.IsEmpty()
	if err := s.promptly(r, call, s.holds.end); err != nil {
		s.waiting.Give(s.tenant, 1)
		return err
	}
	flush := call.ending.Flush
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
	s.waiting.Give(s.tenant, int64(len(calls)))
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
	c.series.observe(status, took, c.series == &s.ending) // A settlement waits for the next flush on purpose.
	if s.Access.wants(status) {
		s.Access.write(s.ctx, &accessLine{
			method: http.MethodGet, path: holdstream.Path, status: status, took: took, remote: s.request.RemoteAddr,
		})
	}
	return sent
}

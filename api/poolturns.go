package api

import (
	"cmp"
	"net/http"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

const turnTemplate = "/v1/agents/{agent}/turns"

// The bounds of a turn.
const (
	maxTurnID      = 64
	maxTurnHeaders = 64
	maxTurnBytes   = 1 << 30
)

// turn answers PUT /v1/agents/{agent}/turns.
func (p pools) turn(w http.ResponseWriter, r *http.Request) error {
	agent, err := pathName(r, "agent", MaxNameBytes)
	if err != nil {
		return err
	}
	q, err := query(r, "wait_ms")
	if err != nil {
		return err
	}
	wait, err := queryInt(q, "wait_ms", wire.TurnRenewal.Milliseconds(), 0)
	if err != nil {
		return err
	}
	t := wire.Turn{Wait: time.Duration(wait) * time.Millisecond, Counts: r.Header.Get(wire.HeaderTurnCounts) == "true"}
	if err := readJSON(w, r, maxJSONBody, &t, false); err != nil {
		return err
	}
	if err := checkTurn(&t); err != nil {
		return err
	}
	recorderOf(w).stream = t.Wait > 0 // its duration says nothing about the node
	answer, err := p.TakeTurn(r.Context(), tenantOf(w), agent, &t)
	return respond(w, http.StatusOK, answer, err)
}

func checkTurn(t *wire.Turn) error {
	within := func(field string, n, most int64) error {
		if n < 0 || n > most {
			return Invalid(field, "must be between 0 and %d", most)
		}
		return nil
	}
	if t.State != wire.TurnWaiting && t.State != wire.TurnRunning && t.State != wire.TurnEnded {
		return Invalid("state", "must be waiting, running or ended")
	}
	if len(t.Headers) > maxTurnHeaders {
		return Invalid("headers", "has more than %d members", maxTurnHeaders)
	}
	return cmp.Or(
		checkName("id", t.ID, maxTurnID),
		checkPrefix("upstream", t.Upstream, MaxNameBytes),
		checkPrefix("model", t.Model, MaxNameBytes),
		within("input_tokens", t.InputTokens, MaxTokens),
		within("output_tokens", t.OutputTokens, MaxTokens),
		within("bytes", t.Bytes, maxTurnBytes),
		within("status", int64(t.Status), 999),
	)
}

package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/openclaw/clawd/internal/format/wirejson"
	"github.com/openclaw/clawd/ratelimit"
)

// A settlement is billed whole, or somebody learns that it was not. The client repeats a
// settlement unchanged until a node answers. If the node refuses it, the program gets the error.
// Where no program waits, the client logs the error, and ends the hold without a bill, so that the
// slot becomes free. In both cases, the settlement counts in Client.Unbilled.

// Unbilled returns how many final settlements and usage reports no node has accepted: those that
// the client still repeats, and those that a node has refused or that the client has given up. It
// covers Usage.Bill, and the holds that this client has opened.
func (c *Client) Unbilled() int { return int(c.t.open.unbilled.Load()) }

func (h *Holds) sendSettlement(ctx context.Context, id string, s Settlement) (out Settled, err error) {
	c := call{method: http.MethodPost, path: holdPath(id) + "/settle", idempotent: true, repeatable: true}
	if isFinal := s.Final == nil || *s.Final; !isFinal {
		err = h.t.json(ctx, c, s, &out)
		return out, err
	}
	if c, err = c.withJSON(s); err != nil {
		return out, err
	}
	ans, err := h.t.doShared(ctx, &h.t.sharing.settlements, s.Agent, c)
	if err == nil {
		err = ans.decode(c, &out)
	}
	return out, err
}

// settleOwn sends the final settlement of a hold that this client has opened.
func (h *Holds) settleOwn(ctx context.Context, id string, s Settlement) (Settled, error) {
	out, err := h.sendSettlement(ctx, id, s)
	h.t.open.noteSettlement(id, err != nil)
	return out, h.finish(id, s, err, h.billReport)
}

// endUnbilled ends a hold without a bill. Its tokens still count in the limits.
func (h *Holds) endUnbilled(ctx context.Context, id, agent string, tokens int64) error {
	end := Settlement{Agent: agent, Tokens: &tokens}
	_, err := h.sendSettlement(ctx, id, end)
	return h.finish(id, end, err, h.endReport)
}

// finish follows an attempt to end an own hold. Without an answer, it has the settlement repeated.
func (h *Holds) finish(id string, s Settlement, err error, reportOf func(string, Settlement) report) error {
	if err == nil || lacksHold(err) {
		h.t.open.remove(id)
		return err
	}
	if !mayPassLater(err) || h.t.opts.MaxRetries == 0 {
		return err // The program can try again.
	}
	var kept Settlement // shares no memory with the program
	if body, invalid := wirejson.Marshal(s); invalid != nil || wirejson.Unmarshal(body, &kept) != nil {
		return err
	}
	if !h.t.background.add(reportOf(id, kept)) {
		return err
	}
	h.t.open.remove(id)
	return fmt.Errorf("%w; %w", err, ErrPending)
}

// endReport repeats a settlement that bills nothing.
func (h *Holds) endReport(id string, s Settlement) report {
	return func(ctx context.Context) error {
		_, err := h.sendSettlement(ctx, id, s)
		return err
	}
}

// billReport repeats a settlement that counts as unbilled until a node accepts it.
func (h *Holds) billReport(id string, s Settlement) report {
	return func(ctx context.Context) error {
		_, err := h.sendSettlement(ctx, id, s)
		if err == nil {
			h.t.open.unbilled.Add(-1)
			return nil
		}
		if s.Usage != nil && !mayPassLater(err) {
			tokens := int64(min(s.Usage.InputTokens+s.Usage.OutputTokens, uint64(ratelimit.MaxTokens)))
			h.t.background.add(h.endReport(id, Settlement{Agent: s.Agent, Tokens: &tokens}))
		}
		return fmt.Errorf("the settlement of hold %s of %s: %w", id, s.Agent, err)
	}
}

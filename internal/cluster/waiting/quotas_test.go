package waiting

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

func (h quotaHeaders) with(limit, remaining int) map[string]string {
	return map[string]string{h.limit: fmt.Sprint(limit), h.remaining: fmt.Sprint(remaining)}
}

var anthropicInput = anthropicHeaders(inputTokens, "input-tokens")

func (q *turns) update(name string, turn *wire.Turn) *wire.Turn {
	turn.State = q.Update(int64(q.now), []Share{agent(name)}, turn, 0)
	return turn
}

func (q *turns) askFor(name, model string, input int64) *wire.Turn {
	q.ids++
	return q.update(name, &wire.Turn{ID: fmt.Sprint(q.ids), State: wire.TurnWaiting, Model: model, InputTokens: input})
}

func (q *turns) finish(name string, turn *wire.Turn, uncached int64, headers map[string]string) {
	q.update(name, &wire.Turn{ID: turn.ID, State: wire.TurnEnded, Status: 200, InputTokens: uncached, OutputTokens: 1, Headers: headers})
}

func TestCachedInputDrawsWhatTheProviderCounts(t *testing.T) {
	for name, tc := range map[string]struct {
		headers quotaHeaders
		pause   time.Duration
		want    int
	}{
		"Anthropic":     {anthropicInput, time.Second, 16},
		"expired cache": {anthropicInput, 6 * time.Minute, 4},
		"OpenAI":        {openAIHeaders(allTokens, "tokens"), time.Second, 4},
	} {
		q := newTurns()
		for _, uncached := range []int64{100_000, 20, 20, 20} {
			q.finish("a", q.askFor("a", "m", 100_000), uncached, tc.headers.with(450_000, 450_000))
		}
		q.now += tc.pause
		for range 16 {
			q.askFor("a", "m", 100_000)
		}
		if q.running != tc.want {
			t.Errorf("%s: %d calls run, want %d", name, q.running, tc.want)
		}
	}
}

// The quota refills with 1,000 tokens a second. A chat's long prompt fits only if the batch pauses.
func TestModelsThatShareAQuotaHaveOneOrder(t *testing.T) {
	for name, tc := range map[string]struct {
		limit, remaining int // of the chat's model
		isShared         bool
	}{
		"the same headers": {60_000, 0, true},
		"another limit":    {61_000, 0, false},
		"another rest":     {60_000, 21_000, false},
	} {
		q := newTurns()
		q.finish("batch", q.askFor("batch", "old", 50_000), 50_000, anthropicInput.with(60_000, 0))
		batch := q.askFor("batch", "old", 1000)
		q.finish("chat", q.askFor("chat", "new", 10), 10, anthropicInput.with(tc.limit, tc.remaining))
		chat := q.askFor("chat", "new", 25_000)
		for i := 0; i < 30 && chat.State == wire.TurnWaiting; i++ {
			q.now += time.Second
			q.update("batch", batch)
			q.update("chat", chat)
		}
		if chat.State != wire.TurnRunning || (batch.State == wire.TurnWaiting) != tc.isShared {
			t.Errorf("%s: the chat is %s, and the batch %s", name, chat.State, batch.State)
		}
		q.finish("chat", chat, 25_000, anthropicInput.with(tc.limit, 35_000))
		if q.lanes[0].sharesQuota() || q.lanes[1].sharesQuota() {
			t.Errorf("%s: the models share a quota although their headers differ", name)
		}
	}
}

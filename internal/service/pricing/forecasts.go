package pricing

import (
	"sync"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/sizing"
	"github.com/openclaw/clawd/ratelimit"
)

// holdSizes estimates the output of model calls from the settlements that this node has seen since its start.
type holdSizes struct {
	mu   sync.Mutex
	book *sizing.Book
}

// maxHoldSizes bounds the remembered combinations of tenant, agent and model. Each takes 200 to 450 bytes.
const maxHoldSizes = 200_000

func newHoldSizes() *holdSizes { return &holdSizes{book: sizing.NewBook(maxHoldSizes)} }

// forecast returns the expected output of a call that generates at most limit tokens.
func (s *holdSizes) forecast(k sizing.Kind, limit int64) sizing.Forecast {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.book.Forecast(k, limit)
}

// estimateOf describes the output that a hold takes. A strict limit holds the maximum in place of the forecast.
func estimateOf(f *sizing.Forecast, output int64) *wire.HoldEstimate {
	if output > f.Tokens {
		return &wire.HoldEstimate{OutputTokens: output, Source: string(sizing.FromBound)}
	}
	e := &wire.HoldEstimate{OutputTokens: output, Source: string(f.Source), Samples: int64(f.Seen)}
	if f.Seen > 0 {
		e.Coverage = new(f.Coverage)
	}
	return e
}

func (s *holdSizes) learn(tenant, agent, model string, output, forecast int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.book.Observe(sizing.Kind{Tenant: tenant, Agent: agent, Model: model}, output, forecast)
}

// Learn adds the output of a call to the history from which holds are estimated. Repeated and late settlements do not
// count, and neither do holds whose amount was given. isCovered reports that the output was within the estimate.
func (s *Pricer) Learn(settlement *hold.Settlement, out *replica.SettleOutcome) (hasLearned, isCovered bool) {
	h := &out.Hold
	if h.Model == "" || !settlement.Final || out.Again || h.Late || settlement.AsHeld {
		return false, false
	}
	output := (h.Used - h.Input) / ratelimit.Token
	if settlement.Usage != nil {
		output = int64(settlement.Usage.OutputTokens)
	}
	forecast := (h.Tokens - h.Input) / ratelimit.Token
	s.sizes.learn(settlement.Tenant, h.Agent, h.Model, output, forecast)
	return true, output <= forecast
}

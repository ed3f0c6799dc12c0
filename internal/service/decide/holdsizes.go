package decide

import (
	"sync"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/service/sizing"
)

// holdSizes estimates the output of model calls from the settlements that this node has seen since its start.
type holdSizes struct {
	mu   sync.Mutex
	book *sizing.Book
}

// maxHoldSizes bounds the remembered combinations of tenant, agent and model. Each takes about 200 bytes.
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
	if output != f.Tokens {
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

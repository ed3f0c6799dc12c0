package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/format/tflite"
	"github.com/openclaw/clawd/mlrefill"
)

// planner plans the adaptive rates of a node.
type planner struct {
	refill        *refill.Controller
	replica       *replica.Replica
	now           func() crdt.Instant
	interval      time.Duration
	metrics       *metrics
	log           *slog.Logger
	updateMembers func(crdt.Instant)
}

func (n *Node) newPlanner() *planner {
	return &planner{n.refill, n.replica, n.now, n.options.tuning.refillInterval, n.metrics, n.log, n.service.UpdateRefillMembers}
}

// run plans pools and adaptive rates and publishes them, once a second. Recalibration of the models falls into it, each
// key in its own phase.
func (p *planner) run(ctx context.Context) error {
	ticker := time.NewTicker(p.interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			p.plan(p.now())
		case <-p.refill.News():
			p.announce(p.now())
		}
	}
}

// announce tells the other nodes about a new ledger of a pool, which they wait for before they use the pool. A node
// that is alone announces nothing, so it must first learn of the members that have joined since its last plan.
func (p *planner) announce(now crdt.Instant) {
	p.updateMembers(now)
	p.publish(now, p.refill.Announce())
}

func (p *planner) plan(now crdt.Instant) {
	p.updateMembers(now)
	began := p.now().Mono
	writes := p.refill.Tick(now.Mono)
	p.metrics.planSeconds.Observe(time.Duration(p.now().Mono - began).Seconds())
	p.publish(now, writes)
}

func (p *planner) publish(now crdt.Instant, writes []refill.Write) {
	for _, w := range writes {
		if _, err := p.replica.Config.PublishRefill(now, w); err != nil {
			p.log.Warn("cannot publish the forecast of this node to the others", "error", err)
			p.metrics.planErrors.Inc()
		}
	}
}

// newRefill makes the adaptive side of the node.
func (n *Node) newRefill() *refill.Controller {
	return refill.New(refill.Options{Self: uint64(n.id.node), Seed: uint64(n.id.node), Model: n.model})
}

// loadModel reads the forecaster that came as a file, if one did.
func loadModel(path string) (*mlrefill.Model, error) {
	m := mlrefill.NewModel(mlrefill.DefaultPrior())
	if path == "" {
		return m, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("the refill model cannot be read: %w", err)
	}
	defer f.Close() //nolint:errcheck // opened for reading
	content, err := io.ReadAll(io.LimitReader(f, tflite.MaxBytes+1))
	if err != nil {
		return nil, fmt.Errorf("the refill model cannot be read: %w", err)
	}
	net, err := tflite.Parse(content)
	if err != nil {
		return nil, fmt.Errorf("the refill model %s: %w", path, err)
	}
	return m.WithNetwork(net.Predict), nil
}

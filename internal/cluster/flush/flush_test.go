package flush

import (
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/replicatest"
)

func TestAFailedFlushEndsTheDivisionOfTheInterval(t *testing.T) {
	f := Flusher{
		Replica: replicatest.NewWorld(t, 1, replicatest.PerHour(1000)).Nodes[0].Replica,
		Waiters: NewWaiters(),
		Health:  health.New(slog.New(slog.DiscardHandler)),
		Metrics: NewMetrics(telemetry.NewRegistry(prometheus.NewRegistry())),
		beat:    newBeat(onTheSecond, interval),
	}
	f.beat.pushed(onTheSecond.Add(time.Second), 1_000_000, 0)
	if got := f.beat.parts.of(interval); got != interval/maxParts {
		t.Fatalf("%v between two large flushes, want %v", got, interval/maxParts)
	}
	f.failed(1, storage.ErrFull)
	if got := f.beat.parts.of(interval); got != interval {
		t.Errorf("%v between two attempts, want %v", got, interval)
	}
}

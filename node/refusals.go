package node

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// saveEpisodesEvery is the most that a crash loses of the episodes of denials.
	saveEpisodesEvery = 30 * time.Second
	// The log names at most maxLoggedKeys ended keys in each logKeysEvery.
	logKeysEvery  = time.Minute
	maxLoggedKeys = 10
	// minLockout is the number of refused agents from which the status warns, as the alert does.
	minLockout = 5
)

// exportRefusals registers the metrics that show an operator's mistakes.
func (n *Node) exportRefusals() {
	n.registry.MustRegister(n.refused, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "clawd_enforcement_off", Help: "Tenants and policies for which enforcement is off.",
	}, func() float64 {
		count, _ := n.process.CountWaivers()
		return float64(count)
	}))
}

// refusalsLoop tells the operator of callers that are locked out. Edge nodes run it, too. The notes
// name no agent and no key, because the health of a node needs no API key.
func (n *Node) refusalsLoop(ctx context.Context) error {
	roundBegan := n.now().Mono
	var keysLogged int64 // unix ms
	return task.Every(ctx, n.options.tuning.tickInterval, func() {
		now := n.now()
		if now.Mono-roundBegan >= telemetry.LockoutRound.Nanoseconds() {
			roundBegan = now.Mono
			n.refused.EndRound()
			n.health.Note(health.ReasonLockout, describeLockout(n.telemetry.Lockout.State().LockedOut))
		}
		keys := n.guard.EndedKeysInUse(now.Wall)
		n.health.Note(health.ReasonKeys, describeEndedKeys(len(keys)))
		if len(keys) > 0 && now.Wall-keysLogged >= logKeysEvery.Milliseconds() {
			n.logEndedKeys(keys, keysLogged)
			keysLogged = now.Wall
		}
		n.process.EndWaivers()
		n.health.Note(health.ReasonEnforcement, describeWaivers(n.process.CountWaivers()))
	})
}

// logEndedKeys names the keys that were used since a time in unix ms.
func (n *Node) logEndedKeys(keys []access.EndedKey, since int64) {
	logged := 0
	for _, k := range keys {
		if k.Last >= since && logged < maxLoggedKeys {
			logged++
			n.log.Warn("a caller still uses an API key that has ended: give it a new one", "key", k.ID, "name", k.Name, "tenant", k.Tenant,
				"cause", access.RefusalNames[k.Cause], "calls", k.Calls)
		}
	}
}

func describeLockout(agents int) string {
	if agents < minLockout {
		return ""
	}
	return fmt.Sprintf("this node has begun to refuse most of the agents that it had served, and still refuses %d: "+
		"clawd status names the limits, and clawd audit the last changes", agents)
}

func describeEndedKeys(count int) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("revoked or expired API keys that callers still use: %d; clawd status and the log of this node name them", count)
}

func describeWaivers(count int, until int64) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("limits deny no calls until %s, because enforcement is off; tenants and policies: %d; see clawd enforcement",
		time.UnixMilli(until).UTC().Format(time.RFC3339), count)
}

// openEpisodes reads the episodes of denials that the last process has saved. They only serve
// explanations, so a damaged file does not keep the node from starting.
func (n *Node) openEpisodes() {
	n.episodes = &episode.File{Path: filepath.Join(n.options.DataDir, episode.FileName), Table: n.telemetry.Episodes}
	if err := n.episodes.Load(); err != nil {
		n.log.Warn("some past denials cannot be explained, because their file is damaged", "error", err)
	}
}

// episodesLoop saves the episodes of denials from time to time, and when the node stops.
func (n *Node) episodesLoop(ctx context.Context) error {
	var isFailing bool
	save := func() {
		n.service.ForgetNames()
		err := n.episodes.Save()
		if err != nil && !isFailing {
			n.log.Warn("recent denials cannot be explained after a restart, because their file cannot be written", "error", err)
		}
		isFailing = err != nil
	}
	defer save()
	return task.Every(ctx, saveEpisodesEvery, save)
}

// Refusals implements api.PeerBackend.
func (b peerBackend) Refusals(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if err := b.n.started(); err != nil {
		return err
	}
	return b.n.service.AnswerRefusals(r.Body, w)
}

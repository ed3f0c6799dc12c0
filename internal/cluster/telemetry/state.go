package telemetry

import (
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/buildinfo"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// State is the part of a running node that scrapes and samples read.
type State struct {
	Recorder *Recorder
	Now      func() crdt.Instant
	Replica  *replica.Replica
	Store    *storage.Store
	Refill   *refill.Controller
	Guard    *access.Guard
	Health   *health.Status
	Latency  *api.Latency               // for the Sampler alone
	Peers    func() (alive, silent int) // other members
	Down     func() []string            // the members that do not answer
	Sidecar  func() *wire.SidecarPulse  // nil without a sidecar
	OfEdges  func() [4]uint64           // as Recorder.Decisions, of the edge nodes of this node; nil = none
	QuotaUse func(*access.Tenant, access.QuotaName) int64
	// Delays says how long the changes of this node take to reach each peer, where that is known.
	Delays func() map[crdt.Origin]time.Duration

	PushedBytes, PulledBytes prometheus.Counter
}

// Register adds the collectors that read the state at each scrape. topAgents is how
// many agents openclaw_tokens_used_total names.
func (s *State) Register(r *Registry, topAgents int) error {
	collectors := []prometheus.Collector{newStateCollector(s), newPoolCollector(s), newTenantCollector(s), BuildInfo()}
	if s.Recorder.TopAgents != nil {
		collectors = append(collectors, newUsedTokens(s.Recorder.TopAgents, topAgents), newLevels(s, topAgents))
	}
	for _, c := range collectors {
		if err := r.Register(c); err != nil {
			return err
		}
	}
	return nil
}

// BuildInfo returns the metric with the version of the build.
func BuildInfo() prometheus.Collector {
	b := buildinfo.Get()
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "clawd_build_info", Help: "1; the labels contain the version.",
		ConstLabels: prometheus.Labels{"version": b.Version, "commit": b.Commit, "goversion": b.Go},
	})
	build.Set(1)
	return build
}

// stateCollector exports the numbers of the replica, the store and the health of the
// node, as of the scrape.
type stateCollector struct {
	state   *State
	numbers []number

	degraded, lag, behind, delay, staleness, skew *prometheus.Desc
}

// number is a metric without labels.
type number struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*scrape) float64
}

// scrape is the input of all numbers of one scrape.
type scrape struct {
	replica    replica.Stats
	rights     replica.RightsStats
	members    replication.Census
	store      storage.Metrics
	overshoot  int64 // µtok
	memoryOnly bool  // the last flush failed
}

func counterOf(name, help string, value func(*scrape) float64) number {
	return number{prometheus.NewDesc(name, help, nil, nil), prometheus.CounterValue, value}
}

func gaugeOf(name, help string, value func(*scrape) float64) number {
	return number{prometheus.NewDesc(name, help, nil, nil), prometheus.GaugeValue, value}
}

func newStateCollector(s *State) *stateCollector {
	peer := []string{"peer"}
	return &stateCollector{
		state:     s,
		numbers:   slices.Concat(replicaNumbers(), memberNumbers(), storeNumbers()),
		degraded:  prometheus.NewDesc("clawd_node_degraded", "1 while the node is degraded for this reason.", []string{"reason"}, nil),
		lag:       prometheus.NewDesc("clawd_peer_lag_rows", "Changes of this node that the peer has not acknowledged.", peer, nil),
		behind:    prometheus.NewDesc("clawd_peer_behind_seconds", "Time by which this node is behind the changes of the peer.", peer, nil),
		delay:     prometheus.NewDesc("clawd_peer_delay_seconds", "Time by which the peer is behind the changes of this node; absent while unknown.", peer, nil),
		staleness: prometheus.NewDesc("clawd_peer_staleness_seconds", "Time since the last complete update from the peer.", peer, nil),
		skew:      prometheus.NewDesc("clawd_peer_clock_skew_seconds", "The peer's clock minus this node's.", peer, nil),
	}
}

func memberNumbers() []number {
	return []number{
		gaugeOf("clawd_cluster_voters", "Members that count for majority writes, failed ones included.", func(s *scrape) float64 {
			all, _ := s.members.Voters()
			return float64(all)
		}),
		gaugeOf("clawd_cluster_stopped_members", "Members that have shut down cleanly, and may return.", func(s *scrape) float64 {
			return float64(s.members.Members() - s.members.Serving())
		}),
		gaugeOf("clawd_cluster_removed_members", "Listed nodes that have left or were forgotten.", func(s *scrape) float64 {
			return float64(len(s.members) - s.members.Members())
		}),
		gaugeOf("clawd_cluster_tolerated_failures", "Further members that may fail before majority writes do; negative while they fail.",
			func(s *scrape) float64 { return float64(s.members.Tolerated()) }),
	}
}

func replicaNumbers() []number {
	return []number{
		gaugeOf("clawd_replica_hot_cells", "Buckets and counters in memory.", func(s *scrape) float64 {
			return float64(s.replica.Buckets.Resident)
		}),
		gaugeOf("clawd_replica_dirty_cells", "Buckets and counters waiting for a flush.", func(s *scrape) float64 {
			return float64(s.replica.Buckets.Dirty)
		}),
		gaugeOf("clawd_replica_staleness_seconds", "Maximum time since the last update from an active peer.", func(s *scrape) float64 {
			return s.replica.Buckets.Staleness.Seconds()
		}),
		gaugeOf("clawd_replica_overshoot_bound_tokens", "Estimate of the tokens that peers have not reported yet, "+
			"for the busiest agents.", func(s *scrape) float64 { return float64(s.overshoot) / ratelimit.Token }),
		gaugeOf("clawd_durability_degraded", "1 while changes are stored in memory only.", func(s *scrape) float64 {
			return oneIf(s.memoryOnly)
		}),
		counterOf("clawd_replica_recovered_tokens_total", "Tokens charged at the start because a crash may have lost their consumption.",
			func(s *scrape) float64 { return float64(s.replica.Buckets.Recovered) / ratelimit.Token }),
		counterOf("clawd_merge_pages_total", "Merged pages.", func(s *scrape) float64 { return float64(s.replica.Peers.Pages) }),
		counterOf("clawd_merge_rows_total", "Merged rows with new consumption.", func(s *scrape) float64 {
			return float64(s.replica.Buckets.Merged)
		}),
		counterOf("clawd_merge_registers_total", "Registers written or merged with a new version.", func(s *scrape) float64 {
			return float64(s.replica.Registers.Written)
		}),
		counterOf("clawd_merge_implausible_rows_total", "Merged rows that grew by more than their bucket can have granted.",
			func(s *scrape) float64 { return float64(s.replica.Buckets.Implausible) }),
		counterOf("clawd_merge_echoes_total", "Forged pages: they contain more of this run than it wrote.", func(s *scrape) float64 {
			return float64(s.replica.Peers.Echoes)
		}),
		counterOf("clawd_replica_births_total", "Rows of this run that started with a new birth after an idle time.", func(s *scrape) float64 {
			return float64(s.replica.Buckets.Births)
		}),
		counterOf("clawd_replica_collected_rows_total", "Deleted rows: idle ones, and those of collected runs.", func(s *scrape) float64 {
			return float64(s.replica.Buckets.Collected)
		}),
		counterOf("clawd_replica_evicted_cells_total", "Buckets and counters evicted from memory.", func(s *scrape) float64 {
			return float64(s.replica.Buckets.Evicted)
		}),
		counterOf("clawd_usage_events_total", "Usage events billed on this node.", func(s *scrape) float64 {
			return float64(s.replica.Billing.Events)
		}),
		counterOf("clawd_usage_duplicates_total", "Repeated usage events.", func(s *scrape) float64 {
			return float64(s.replica.Billing.Duplicates)
		}),
		counterOf("clawd_usage_unpriced_total", "Usage events that had no price when they were recorded.",
			func(s *scrape) float64 { return float64(s.replica.Billing.Unpriced) }),
		counterOf("clawd_usage_conflicts_total", "Usage events rejected because their ID was billed with different contents.",
			func(s *scrape) float64 { return float64(s.replica.Billing.Conflicts) }),
		counterOf("clawd_usage_corrections_total", "Charges reversed or applied again, because another node had billed the same event.",
			func(s *scrape) float64 { return float64(s.replica.Billing.Corrected) }),
		gaugeOf("clawd_rights_part_ratio", "Part of each strict refilling limit that this node has.", func(s *scrape) float64 {
			return s.rights.Part
		}),
		gaugeOf("clawd_rights_awaited_nodes", "Members for which a new division of the strict limits waits.", func(s *scrape) float64 {
			return float64(s.rights.Awaited)
		}),
		gaugeOf("clawd_rights_unusable_ratio", "Part of the strict limits that forgotten or stopped nodes have.", func(s *scrape) float64 {
			return max(s.rights.Lost, s.rights.Stranded)
		}),
		counterOf("clawd_rights_unreachable_denials_total", "Denials by strict limits while a node with rights did not answer.",
			func(s *scrape) float64 { return float64(s.replica.Buckets.DeniedElsewhere) }),
		counterOf("clawd_rights_closed_denials_total", "Denials by strict limits that this node may not use.", func(s *scrape) float64 {
			return float64(s.replica.Buckets.DeniedNoRights)
		}),
		gaugeOf("clawd_holds_open", "Open holds of all nodes.", func(s *scrape) float64 { return float64(s.replica.Holds.Open) }),
		gaugeOf("clawd_holds_ended", "Ended holds in memory.", func(s *scrape) float64 { return float64(s.replica.Holds.Ended) }),
		counterOf("clawd_holds_evicted_total", "Closed holds whose details were dropped early to save memory. A repeated settlement gets 409.",
			func(s *scrape) float64 { return float64(s.replica.Holds.Evicted) }),
		counterOf("clawd_holds_opened_total", "Holds opened on this node.", func(s *scrape) float64 { return float64(s.replica.Holds.Opened) }),
		counterOf("clawd_holds_settled_total", "Holds settled on this node.", func(s *scrape) float64 {
			return float64(s.replica.Holds.Settled)
		}),
		counterOf("clawd_holds_cancelled_total", "Holds cancelled on this node.", func(s *scrape) float64 {
			return float64(s.replica.Holds.Cancelled)
		}),
		counterOf("clawd_hold_overrun_tokens_total", "Tokens charged by settlements above the held amount.", func(s *scrape) float64 {
			return float64(s.replica.Holds.Overrun) / ratelimit.Token
		}),
		counterOf("clawd_hold_conflicts_total", "Holds that two nodes closed differently; the greater amount counts.", func(s *scrape) float64 {
			return float64(s.replica.Holds.Conflicts)
		}),
		counterOf("clawd_hold_corrections_total", "Holds corrected by this node, because several nodes settled them or a node was lost.",
			func(s *scrape) float64 { return float64(s.replica.Holds.Corrected) }),
		counterOf("clawd_idempotency_kept_total", "Calls with an idempotency key that took effect on this node.", func(s *scrape) float64 {
			return float64(s.replica.Calls.Kept)
		}),
		counterOf("clawd_idempotency_replayed_total", "Repeated calls that got the response of the first call.", func(s *scrape) float64 {
			return float64(s.replica.Calls.Replayed)
		}),
		counterOf("clawd_idempotency_corrections_total", "Calls reversed or applied again, because another node had accepted the same "+
			"idempotency key.", func(s *scrape) float64 { return float64(s.replica.Calls.Corrected) }),
		counterOf("clawd_replica_released_shares_total", "Shares of failed peers that this node has taken over.", func(s *scrape) float64 {
			return float64(s.replica.Peers.Releases)
		}),
		counterOf("clawd_replica_unreadable_registers_total", "Registers that this version cannot read.", func(s *scrape) float64 {
			return float64(s.replica.Registers.Unreadable)
		}),
		gaugeOf("clawd_replica_tombstones", "Deleted and expired registers on the disk, as of the last walk of collection.",
			func(s *scrape) float64 { return float64(s.replica.Registers.Tombstones) }),
		gaugeOf("clawd_replica_tombstone_bytes", "Space that deleted and expired registers take before compression.",
			func(s *scrape) float64 { return float64(s.replica.Registers.TombstoneBytes) }),
	}
}

func storeNumbers() []number {
	return []number{
		gaugeOf("clawd_storage_disk_bytes", "Size of all files of the store.", func(s *scrape) float64 { return float64(s.store.DiskBytes) }),
		gaugeOf("clawd_storage_wal_bytes", "Size of the write-ahead log.", func(s *scrape) float64 { return float64(s.store.WALBytes) }),
		counterOf("clawd_storage_wal_written_bytes_total", "Bytes written to the write-ahead log.", func(s *scrape) float64 {
			return float64(s.store.WALWritten)
		}),
		gaugeOf("clawd_storage_write_buffer_bytes", "Recent changes of counters that the write buffers keep in memory.",
			func(s *scrape) float64 { return float64(s.store.WriteBufferBytes) }),
		gaugeOf("clawd_storage_memtable_bytes", "Size of the memtables.", func(s *scrape) float64 { return float64(s.store.MemTableBytes) }),
		gaugeOf("clawd_storage_l0_files", "Files in level 0.", func(s *scrape) float64 { return float64(s.store.L0Files) }),
		gaugeOf("clawd_storage_l0_sublevels", "Sublevels of level 0; writes stall at 24.", func(s *scrape) float64 {
			return float64(s.store.L0Sublevels)
		}),
		gaugeOf("clawd_storage_read_amplification", "Maximum number of tables per read.", func(s *scrape) float64 {
			return float64(s.store.ReadAmp)
		}),
		gaugeOf("clawd_storage_compaction_debt_bytes", "Estimated number of bytes to compact.", func(s *scrape) float64 {
			return float64(s.store.CompactionDebt)
		}),
		counterOf("clawd_storage_compactions_total", "Compactions done.", func(s *scrape) float64 { return float64(s.store.Compactions) }),
		counterOf("clawd_storage_memtable_flushes_total", "Flushed memtables.", func(s *scrape) float64 { return float64(s.store.Flushes) }),
		gaugeOf("clawd_storage_cache_bytes", "Size of the block cache.", func(s *scrape) float64 { return float64(s.store.CacheBytes) }),
		counterOf("clawd_storage_cache_hits_total", "Block cache hits.", func(s *scrape) float64 { return float64(s.store.CacheHits) }),
		counterOf("clawd_storage_cache_misses_total", "Block cache misses.", func(s *scrape) float64 { return float64(s.store.CacheMisses) }),
		gaugeOf("clawd_storage_views", "Open snapshots.", func(s *scrape) float64 { return float64(s.store.Snapshots) }),
		counterOf("clawd_storage_write_stalls_total", "Write stalls.", func(s *scrape) float64 { return float64(s.store.Stalls) }),
		counterOf("clawd_storage_write_stall_seconds_total", "Time in write stalls.", func(s *scrape) float64 {
			return s.store.StallTime.Seconds()
		}),
		counterOf("clawd_storage_slow_writes_total", "File operations that took more than 5 s.", func(s *scrape) float64 {
			return float64(s.store.SlowWrites)
		}),
		counterOf("clawd_storage_background_errors_total", "Failed Pebble flushes and compactions, which are repeated.",
			func(s *scrape) float64 { return float64(s.store.BackgroundFails) }),
	}
}

// Describe implements prometheus.Collector.
func (c *stateCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, x := range c.numbers {
		ch <- x.desc
	}
	for _, d := range []*prometheus.Desc{c.degraded, c.lag, c.behind, c.staleness, c.skew} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *stateCollector) Collect(ch chan<- prometheus.Metric) {
	now := c.state.Now()
	bound, _ := c.state.overshoot(now)
	s := scrape{
		replica: c.state.Replica.Stats(now), rights: c.state.Replica.Rights.Stats(now), store: c.state.Store.Metrics(), overshoot: bound,
		memoryOnly: c.state.Health.IsDegraded(health.ReasonFlush), members: c.state.Replica.Peers.Members(now),
	}
	for _, x := range c.numbers {
		ch <- prometheus.MustNewConstMetric(x.desc, x.kind, x.value(&s))
	}
	for reason, applies := range c.state.Health.Degraded() {
		ch <- prometheus.MustNewConstMetric(c.degraded, prometheus.GaugeValue, oneIf(applies), reason)
	}
	c.collectPeers(ch, s.members)
}

func (c *stateCollector) collectPeers(ch chan<- prometheus.Metric, members replication.Census) {
	named, delays := make(map[string]bool), c.state.Delays()
	for _, m := range members {
		name := strings.ToValidUTF8(m.Name, "?")
		if m.Self || m.Gone != "" || named[name] {
			continue
		}
		named[name] = true
		ch <- prometheus.MustNewConstMetric(c.lag, prometheus.GaugeValue, float64(m.Lag), name)
		ch <- prometheus.MustNewConstMetric(c.behind, prometheus.GaugeValue, m.Behind.Seconds(), name)
		ch <- prometheus.MustNewConstMetric(c.staleness, prometheus.GaugeValue, m.Staleness.Seconds(), name)
		ch <- prometheus.MustNewConstMetric(c.skew, prometheus.GaugeValue, m.ClockSkew.Seconds(), name)
		if delay, known := delays[m.Run]; known {
			ch <- prometheus.MustNewConstMetric(c.delay, prometheus.GaugeValue, delay.Seconds(), name)
		}
	}
}

// overshootAgents is for how many of the busiest agents the overshoot bound is
// calculated. It grows with the consumption of an agent, so the greatest is among them.
const overshootAgents = 10

// overshoot returns the greatest values among the busiest agents, in µtok: the estimate
// of what peers have admitted unseen, and the debt of a bucket, which is overshoot
// that has become known.
func (s *State) overshoot(now crdt.Instant) (bound, debt int64) {
	for _, a := range s.Recorder.TopAgents.Best(overshootAgents) {
		unseen, owed := s.Replica.Buckets.Overshoot(now, a.Tenant, a.Name)
		bound, debt = max(bound, unseen), max(debt, owed)
	}
	return bound, debt
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

package wire

// Pulse is a sample of the activity of a node in one second, from GET /v1/stream/stats.
type Pulse struct {
	Seq  uint64 `json:"seq"`   // sequence number; restarts with the process
	AtMS int64  `json:"at_ms"` // unix

	Limiter *LimiterPulse `json:"limiter,omitempty"` // of all tenants; absent for callers that see only one
	Cluster *ClusterPulse `json:"cluster,omitempty"` // absent for callers that see only one tenant, and without peers

	StalenessMS int64       `json:"staleness_ms"` // maximum time since the last update from a peer
	PeersAlive  int         `json:"peers_alive"`
	PeersSilent int         `json:"peers_silent"`
	Degraded    []string    `json:"degraded,omitempty"` // reason: detail, as in /readyz?verbose
	Down        []string    `json:"down,omitempty"`     // the members that do not answer
	Pools       []PoolPulse `json:"pools,omitempty"`    // of the caller's tenant
}

// LimiterPulse contains the decisions of a node for all tenants.
type LimiterPulse struct {
	Allowed       float64  `json:"allowed"` // decisions per second
	Denied        float64  `json:"denied"`
	AllowedTokens float64  `json:"allowed_tokens"` // tokens per second
	DeniedTokens  float64  `json:"denied_tokens"`
	P50MS         *float64 `json:"p50_ms,omitempty"` // of consume calls, from the first byte to the response; absent without calls
	P99MS         *float64 `json:"p99_ms,omitempty"`
	// tokens that peers may have admitted without the knowledge of this node, maximum of the busiest agents
	Overshoot   int64   `json:"overshoot_bound"`
	Debt        int64   `json:"overshoot_debt"` // largest debt of their buckets, from consumption on peers
	Agents      int64   `json:"hot_agents"`     // buckets and counters in memory
	MergedRows  float64 `json:"merged_rows"`    // changed rows from peers per second
	PushedBytes float64 `json:"pushed_bytes"`   // per second
	PulledBytes float64 `json:"pulled_bytes"`   // per second

	Sidecar *SidecarPulse `json:"sidecar,omitempty"` // absent if the node has no sidecar
}

// SidecarPulse says how the upstreams of a node's sidecar have answered in the last hour.
type SidecarPulse struct {
	Upstreams []UpstreamPulse `json:"upstreams"` // by name
}

// UpstreamPulse counts the calls of one upstream.
type UpstreamPulse struct {
	Name            string `json:"name"`
	Calls           int64  `json:"calls"`
	Errors          int64  `json:"errors"`                      // calls without an answer, or with a status from 400
	LastErrorStatus int    `json:"last_error_status,omitempty"` // 0 = no answer
	LastErrorAtMS   int64  `json:"last_error_at_ms,omitempty"`  // unix
}

// ClusterPulse contains the sums of all nodes from which this one has received samples.
type ClusterPulse struct {
	Known         int     `json:"known"` // all nodes
	Heard         int     `json:"heard"` // nodes in the sums
	Allowed       float64 `json:"allowed"`
	Denied        float64 `json:"denied"`
	AllowedTokens float64 `json:"allowed_tokens"`
	DeniedTokens  float64 `json:"denied_tokens"`

	Nodes []NodePulse `json:"nodes,omitempty"` // by name; only in the newest sample of an event
}

// NodePulse is the sample of one node. Limiter is absent if there is no recent one.
type NodePulse struct {
	Name    string        `json:"name"`
	Limiter *LimiterPulse `json:"limiter,omitempty"`
}

// PoolPulse is the state of a pool on the node, in tokens per second.
type PoolPulse struct {
	Tenant   string  `json:"-"`
	Name     string  `json:"name"`
	Offered  float64 `json:"offered"`
	Admitted float64 `json:"admitted"`
	Forecast float64 `json:"forecast"`
	Bound    float64 `json:"bound"` // 95 %, of the forecast
	Agreed   float64 `json:"agreed"`
	Part     float64 `json:"part"`
	Fallback bool    `json:"fallback,omitempty"`
}

// PulseHistory is the first event of the stream: the stored samples, oldest first.
type PulseHistory struct {
	Node   string  `json:"node"` // its name
	Pulses []Pulse `json:"pulses"`
}

// PeerPulses answers GET /v1/pulse of the peer listener. The samples contain only times and Limiter.
type PeerPulses struct {
	NowMS  int64   `json:"now_ms"` // on the clock of the samples
	Pulses []Pulse `json:"pulses"` // oldest first

	ClockErrorMS    int64  `json:"clock_error_ms,omitempty"`   // the node's wall clock minus NowMS
	UnprovenSeconds uint32 `json:"unproven_seconds,omitempty"` // by which NowMS has jumped ahead within the last day
	Clock           string `json:"clock,omitempty"`            // steady, started or jumped

	WritesFail bool `json:"writes_fail,omitempty"` // the disk is full, or the last flush has failed
}

// Names of the events of the stream.
const (
	EventHistory = "history"
	EventPulse   = "pulse"
)

// Add adds the sample of a node; nil = no recent sample.
func (c *ClusterPulse) Add(l *LimiterPulse) {
	if l == nil {
		return
	}
	c.Heard++
	c.Allowed += l.Allowed
	c.Denied += l.Denied
	c.AllowedTokens += l.AllowedTokens
	c.DeniedTokens += l.DeniedTokens
}

package wire

// States of a member.
const (
	StateJoining = "joining" // running, still loading the cluster's state
	StateReady   = "ready"
	StateFailed  = "failed" // does not respond; still a member
	StateLeaving = "leaving"
	StateLeft    = "left"
)

// Standings of a member.
const (
	StandingServing = "serving" // it runs, or has failed
	StandingStopped = "stopped" // it has shut down cleanly, and may return with its data
	StandingRemoved = "removed" // it has left for good, or was forgotten
)

// Cluster answers GET /v1/cluster: the members that this node knows, including itself.
type Cluster struct {
	Name    string   `json:"name"`
	Self    string   `json:"self"` // name of this node
	Members []Member `json:"members"`
	// Edges are the edge nodes that are in contact. They are no members.
	Edges []Edge `json:"edges,omitempty"`
	// UnpricedUsage counts the usage events that this node has recorded without a price since its start.
	UnpricedUsage uint64 `json:"unpriced_usage,omitempty"`
	// Strict is nil without strict limits.
	Strict *StrictState `json:"strict,omitempty"`
	// ToleratedFailures is how many further members may fail before majority writes do. It is
	// negative while they fail, and nil on a loading node and up to 0.8.0.
	ToleratedFailures *int `json:"tolerated_failures,omitempty"`
}

// StrictState shows which parts of the strict limits no node can use. Parts are from 0 to 1.
type StrictState struct {
	// LostBudgets is the part of the running budgets that forgotten nodes had.
	LostBudgets float64 `json:"lost_budgets"`
	// Stranded is the part of refilling limits and of concurrency that stopped members have kept.
	Stranded float64 `json:"stranded"`
	// Awaited counts the members for which a new division waits.
	Awaited int `json:"awaited"`
	// NoRights is set if the responding node may not use its part.
	NoRights bool `json:"no_rights"`
}

// Member is a node of the cluster, as the responding node sees it. The numbers of the responding node itself are 0.
type Member struct {
	Name        string `json:"name"`
	Node        string `json:"node"` // node id, 16 hex digits
	Run         string `json:"run"`
	State       string `json:"state"`
	HTTPAddr    string `json:"http_addr"`
	PeerAddr    string `json:"peer_addr"`
	GossipAddr  string `json:"gossip_addr,omitempty"`
	Version     string `json:"version,omitempty"`
	StalenessMS int64  `json:"staleness_ms"`
	ClockSkewMS int64  `json:"clock_skew_ms"`
	LagRows     int64  `json:"lag_rows"` // rows of the responding node that it has not acknowledged
	// RoundTripMS is the round-trip time from the responding node. DelayMS is the time from a flush of
	// that node until the member has its changes. Both are nil unless the member is a live peer.
	RoundTripMS *int64 `json:"round_trip_ms,omitempty"`
	DelayMS     *int64 `json:"delay_ms,omitempty"`
	// Standing says how the member counts, and Votes whether it counts for majority reads and writes.
	// Both are unset while the responding node does not know, and up to 0.8.0.
	Standing string `json:"standing,omitempty"`
	Votes    *bool  `json:"votes,omitempty"`
}

// Edge is an edge node, as a full node sees it.
type Edge struct {
	Name        string `json:"name"`
	HTTPAddr    string `json:"http_addr"`
	Version     string `json:"version,omitempty"`
	Home        string `json:"home,omitempty"` // name of the full node that it reports to; "" while it starts
	StalenessMS int64  `json:"staleness_ms"`   // since its last message to the responding node
}

// JoinRequest is the body of POST /v1/cluster/join.
type JoinRequest struct {
	Addresses []string `json:"addresses"` // gossip addresses, host:port
}

// JoinResponse contains the number of addresses that answered.
type JoinResponse struct {
	Joined int `json:"joined"`
}

// LeaveResponse answers POST /v1/cluster/leave: the node drains and leaves after this response.
type LeaveResponse struct {
	State string `json:"state"` // "leaving"
}

// ForgetRequest is the body of POST /v1/cluster/forget. The member is removed permanently: it no longer delays garbage
// collection, and a node with its identity cannot return.
type ForgetRequest struct {
	Member string `json:"member"` // name or node id
	// AcceptRisk divides the rest of all running strict budgets again, by the consumption that the members know. What a lost node had
	// admitted without telling a peer can then be spent a second time. The member may have been forgotten before.
	AcceptRisk bool `json:"accept_risk,omitempty"`
}

// ForgetResponse names the removed member.
type ForgetResponse struct {
	Member string `json:"member"`
	Node   string `json:"node"`
	// Strict is nil without strict limits.
	Strict *Recovery `json:"strict,omitempty"`
}

// Recovery is what the removal of a member returns of the strict limits. Parts are from 0 to 1.
type Recovery struct {
	// Refill is the member's part of refilling limits, of concurrency and of later periods, which the others take over.
	Refill float64 `json:"refill"`
	// RecoveredBudgets is the part of the running budgets that was divided again, and LostBudgets the part that forgotten nodes keep.
	RecoveredBudgets float64 `json:"recovered_budgets"`
	LostBudgets      float64 `json:"lost_budgets"`
	// Pending is set if the members have not yet agreed on the new division. They continue without a further call.
	Pending bool `json:"pending,omitempty"`
}

// GossipKey is a key that encrypts gossip, identified by the first eight hex
// digits of its SHA-256.
type GossipKey struct {
	ID    string `json:"id"`
	Nodes int    `json:"nodes"`  // members that have it
	InUse int    `json:"in_use"` // members that encrypt with it
}

// GossipKeys lists the keys of all reachable members.
type GossipKeys struct {
	Keys     []GossipKey `json:"keys"`
	Nodes    int         `json:"nodes"`    // requested members
	Answered int         `json:"answered"` // members that responded
	Absent   []string    `json:"absent"`   // unreachable members, which do not have a new key
}

// RotateGossipKey is the body of POST /v1/cluster/gossip-keys.
type RotateGossipKey struct {
	Key           string `json:"key"` // base64 of 16, 24 or 32 bytes
	WithoutAbsent bool   `json:"without_absent,omitempty"`
}

// Health check results.
const (
	HealthOK       = "ok"
	HealthDegraded = "degraded" // works with restrictions; does not make the node unready
	HealthFailed   = "failed"   // makes the node unready
)

// Health answers /livez and /readyz. Checks is complete only with ?verbose.
type Health struct {
	Status string        `json:"status"` // the worst of the checks
	Checks []HealthCheck `json:"checks,omitempty"`
}

// HealthCheck is the result of one check.
type HealthCheck struct {
	Name   string `json:"name"`
	Status string `json:"status"`
	Detail string `json:"detail,omitempty"`
	// NotConfigured reports that the node does not use what the check is about. Status is then HealthOK.
	NotConfigured bool `json:"not_configured,omitempty"`
}

// BackupRequest is the body of POST /v1/backup.
type BackupRequest struct {
	Directory string `json:"directory"` // absolute path on the node; must not exist or be empty
}

// BackupResponse contains the path and the size of the checkpoint.
type BackupResponse struct {
	Directory string `json:"directory"`
	Bytes     int64  `json:"bytes"`
	Files     int    `json:"files"`
}

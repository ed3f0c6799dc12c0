package archtest

import (
	"fmt"
	"slices"
	"strings"
)

// rule is one statement about the tree; violations returns a line for each file that breaks it.
type rule struct {
	name       string
	violations func(files []source) []string
}

// packageRule is the row of one package: its job, and what it may import outside of its tests.
type packageRule struct {
	path    string
	job     string   // one sentence
	imports []string // the clawd packages that it may import
	pure    bool     // no clock, no randomness, no I/O: the package also runs in virtual time
	stdlib  bool     // no third-party packages
}

// packages lists every package of the product.
var packages = []packageRule{
	{
		path: "cmd/clawd", job: "the command line: flags, environment and configuration file for `clawd serve`, and the commands for operators",
		imports: []string{
			"internal/platform/atomicfile", "internal/format/jsondiff",
			"internal/access", "internal/format/glob", "internal/net/pki", "node", "internal/platform/gcpacer", "internal/service/owner", "client", "api/wire", "ratelimit", "rating", "internal/catalog", "internal/cli/replay",
			"internal/cli/cost", "internal/cli/verify", "sidecar", "internal/buildinfo", "internal/cli/progress", "internal/cli/top",
			"internal/service/backup", "internal/service/restore", "internal/cluster/datadir", "internal/platform/memlimit", "internal/format/keyfile",
			"internal/format/document", "internal/format/literal", "internal/cli/tabular", "internal/format/textfile", "internal/cli/trace", "internal/cli/standalone",
			"internal/protocol/envoy/config", "internal/cli/launch", "internal/cli/importers", "internal/cli/hint",
			"internal/cli/launch/shim", "internal/cli/launch/adapter", "internal/cli/launch/runreport", "internal/cli/launch/runstate", "internal/cli/launch/terms",
		},
	},
	{path: "node", job: "the process: it assembles, starts and stops the parts of a node", imports: []string{
		"api", "api/wire", "crdt", "internal/access", "internal/platform/atomicfile", "internal/cluster/clock", "internal/cluster/collector",
		"internal/cluster/conditional", "internal/cluster/discovery", "internal/cluster/edge", "internal/cluster/edge/tunnel",
		"internal/cluster/traffic",
		"internal/cluster/episode", "internal/cluster/flush", "internal/cluster/health", "internal/cluster/membership", "internal/cluster/peering",
		"internal/cluster/poolqueue", "internal/cluster/rebuild", "internal/cluster/rightskeeper", "internal/cluster/telemetry",
		"internal/net/connlimit", "internal/core/antientropy", "internal/core/bucket", "internal/core/commit", "internal/core/hold",
		"internal/core/refill", "internal/core/replication", "internal/cluster/datadir", "internal/net/fastpath", "internal/feature/repair",
		"internal/feature/replica", "internal/platform/gcpacer", "internal/caller/lease", "internal/net/listener", "internal/platform/memlimit", "internal/net/network",
		"internal/platform/processors", "internal/protocol/envoy", "internal/protocol/resp", "internal/net/readloop", "internal/platform/report", "internal/service",
		"internal/service/auditlog", "internal/service/backup", "internal/service/console", "internal/service/credentials",
		"internal/service/edgehome", "internal/service/edgenode", "internal/service/owner", "internal/service/restore",
		"internal/service/shadow", "internal/service/webhook", "internal/platform/task", "internal/format/tflite", "mlrefill", "ratelimit", "rating",
		"sidecar", "storage",
	}},
	{path: "internal/service", job: "implements the interfaces of `api` for agents and pools, and assembles the packages with the others", imports: []string{
		"api", "api/wire", "crdt", "internal/access", "internal/cluster/conditional", "internal/cluster/denial", "internal/cluster/edge",
		"internal/cluster/traffic",
		"internal/cluster/episode", "internal/cluster/health", "internal/cluster/membership", "internal/cluster/poolqueue",
		"internal/cluster/telemetry", "internal/cluster/waiting", "internal/core/bucket", "internal/core/commit", "internal/core/control",
		"internal/core/directory", "internal/core/hold", "internal/core/refill", "internal/core/replication", "internal/feature/billing",
		"internal/feature/keyvalue", "internal/feature/replica", "internal/format/shell", "internal/platform/errkind",
		"internal/platform/task", "internal/service/admin", "internal/service/auditlog", "internal/service/decide", "internal/service/kvstore",
		"internal/service/pricing",
		"internal/service/shadow", "internal/service/statements", "internal/service/translate", "internal/service/webhook", "mlrefill",
		"ratelimit", "rating",
	}},
	{path: "internal/service/decide", job: "takes each call from its admission to its settlement, whichever way it has come", imports: []string{
		"api", "api/wire", "crdt", "internal/access", "internal/cluster/denial", "internal/cluster/edge",
		"internal/cluster/traffic",
		"internal/cluster/episode", "internal/cluster/poolqueue", "internal/cluster/telemetry", "internal/cluster/waiting",
		"internal/core/bucket", "internal/core/commit", "internal/core/control", "internal/core/hold", "internal/core/peerqueue",
		"internal/core/refill", "internal/feature/replica", "internal/format/shell", "internal/platform/errkind",
		"internal/service/packed", "internal/service/pricing", "internal/service/shadow", "internal/service/translate", "ratelimit",
	}},
	{path: "internal/service/pricing", job: "says what a model call reserves, and what its settlement bills", imports: []string{
		"api", "api/wire", "crdt", "internal/catalog", "internal/cluster/denial", "internal/core/hold", "internal/feature/modelcall",
		"internal/feature/replica", "internal/format/shell", "internal/service/sizing", "internal/service/translate", "ratelimit", "rating",
	}},
	{path: "internal/service/kvstore", job: "implements the interfaces of `api` for the key-value store", imports: []string{
		"api", "api/wire", "crdt", "internal/cluster/conditional", "internal/core/bucket", "internal/core/commit", "internal/core/rendezvous",
		"internal/core/replication", "internal/feature/claim", "internal/feature/keyvalue", "internal/feature/replica",
		"internal/service/translate", "internal/platform/task",
	}},
	{path: "internal/service/statements", job: "implements the interfaces of `api` for bills", imports: []string{
		"api", "api/wire", "crdt", "internal/access", "internal/catalog", "internal/core/commit", "internal/core/policy",
		"internal/feature/billing", "internal/feature/claim", "internal/feature/replica", "internal/platform/memlimit", "internal/llm/modelname",
		"internal/service/translate", "ratelimit", "rating",
	}},
	{path: "internal/service/admin", job: "implements the interfaces of `api` that decide who may spend what", imports: []string{
		"api", "api/wire", "crdt", "internal/access", "internal/catalog", "internal/cluster/membership", "internal/core/commit",
		"internal/core/control", "internal/core/policy", "internal/core/replication", "internal/feature/billing", "internal/feature/replica",
		"internal/format/glob", "internal/llm/modelname", "internal/service/statements", "internal/service/translate", "internal/platform/task",
		"internal/cluster/waiting", "ratelimit", "rating", "internal/format/jsondiff", "internal/core/directory", "internal/core/hold",
	}},
	{path: "internal/service/translate", job: "converts between the terms of the replica and those of the API", imports: []string{
		"api", "api/wire", "crdt", "internal/access", "internal/core/bucket", "internal/core/hold", "internal/feature/billing",
		"internal/feature/replica", "ratelimit", "rating",
	}},
	{path: "internal/service/restore", job: "starts a node from a backup", imports: []string{
		"api/wire", "crdt", "internal/cluster/flush", "internal/cluster/health", "internal/cluster/membership", "internal/core/commit",
		"internal/core/replication", "internal/cluster/datadir", "internal/feature/replica", "internal/service/auditlog", "internal/service/backup",
		"internal/format/shell", "internal/platform/task", "storage",
	}},
	{path: "internal/service/edgenode", job: "runs the role of an edge node", imports: []string{
		"api", "crdt", "internal/access", "internal/cluster/discovery", "internal/cluster/edge", "internal/cluster/edge/tunnel",
		"internal/cluster/health", "internal/cluster/membership", "internal/cluster/telemetry", "internal/platform/gcpacer", "internal/net/listener",
		"internal/net/network", "internal/net/pki", "internal/platform/report", "internal/service/owner", "internal/platform/task",
	}},
	{path: "internal/service/edgehome", job: "answers the reports of edge nodes", imports: []string{
		"api", "crdt", "internal/cluster/edge", "internal/cluster/edge/tunnel", "internal/cluster/health", "internal/cluster/membership",
		"internal/cluster/peering", "internal/cluster/telemetry", "internal/feature/replica", "internal/platform/report",
		"internal/service", "internal/platform/task",
	}},
	{path: "internal/cluster/rightskeeper", job: "drives the division of strict limits on a running node", imports: []string{
		"crdt", "internal/cluster/health", "internal/cluster/membership", "internal/cluster/peering", "internal/core/commit",
		"internal/cluster/datadir", "internal/feature/replica", "internal/format/shell", "internal/platform/task", "storage",
	}},
	{path: "internal/cluster/collector", job: "paces the garbage collection of the replica", imports: []string{
		"crdt", "internal/feature/replica", "internal/platform/task",
	}},
	{path: "internal/service/credentials", job: "reloads the certificates and admin keys of a node", imports: []string{
		"crdt", "internal/access", "internal/cluster/health", "internal/cluster/peering", "internal/net/listener", "internal/net/pki", "internal/platform/task",
		"internal/format/textfile",
	}},
	{
		path: "internal/cluster/edge", job: "the protocol between edge nodes and their homes, without the network: reports, notices, the choice of a home",
		imports: []string{"crdt", "internal/core/bucket", "internal/feature/replica", "internal/core/replication", "ratelimit", "storage"}, pure: true, stdlib: true,
	},
	{path: "internal/cluster/edge/tunnel", job: "connects an edge node to the peer listener of a full node", stdlib: true},
	{path: "internal/cluster/health", job: "the phase of a node and the reasons for which it is degraded", imports: []string{"api/wire"}, stdlib: true},
	{path: "internal/cluster/membership", job: "finds the other nodes of the cluster with Serf: identity, addresses, presence", imports: []string{
		"crdt", "internal/cluster/discovery", "internal/cluster/health", "internal/net/network", "internal/platform/report", "internal/platform/task",
	}},
	{path: "internal/cluster/datadir", job: "knows the files around the store in a data directory", imports: []string{"internal/platform/atomicfile", "storage"}},
	{path: "internal/cluster/clock", job: "decides what time it is on a node", imports: []string{
		"api/wire", "crdt", "internal/platform/atomicfile", "internal/cluster/health", "internal/cluster/datadir", "internal/platform/task",
	}},
	{path: "internal/cluster/peering", job: "exchanges data with the other nodes over HTTP, and watches them: push, pull, bootstrap, authentication, " +
		"consistency check", imports: []string{
		"internal/core/escrow", "internal/core/peerqueue",
		"internal/cluster/clock", "internal/feature/repair",
		"internal/access", "api", "internal/net/readloop", "api/wire", "crdt", "internal/core/antientropy", "internal/core/bucket", "internal/core/commit", "internal/cluster/health", "internal/net/listener",
		"internal/cluster/membership", "internal/net/network", "internal/core/refill", "internal/feature/keyvalue", "internal/feature/replica", "internal/core/replication", "internal/platform/report", "internal/core/rights", "internal/platform/task",
		"internal/cluster/telemetry", "internal/net/pki", "ratelimit", "storage", "internal/cluster/conditional", "internal/core/rendezvous",
	}},
	{path: "internal/cluster/rebuild", job: "replaces the store of a node that is too old or damaged", imports: []string{
		"crdt", "storage", "internal/cluster/health", "internal/cluster/membership", "internal/cluster/peering", "internal/core/antientropy",
		"internal/cluster/datadir", "internal/feature/repair", "internal/platform/report", "internal/platform/task",
	}},
	{path: "internal/cluster/conditional", job: "brings conditional writes to the deciding nodes of their keys", imports: []string{
		"api", "crdt", "internal/core/rendezvous", "internal/platform/task",
	}},
	{path: "internal/cluster/poolqueue", job: "keeps the queue of a pool on its deciding node", imports: []string{
		"api/wire", "mlrefill", "internal/cluster/conditional", "internal/core/rendezvous", "internal/platform/task", "internal/cluster/waiting",
	}},
	{path: "internal/core/rendezvous", job: "chooses the deciding node of a name", pure: true, stdlib: true},
	{path: "internal/cluster/flush", job: "commits the flushes of the replica, and wakes the callers that wait for them", imports: []string{
		"crdt", "internal/core/antientropy", "internal/core/bucket", "internal/cluster/health", "internal/feature/replica", "internal/core/replication", "internal/platform/task", "internal/cluster/telemetry", "storage",
	}},
	{
		path: "internal/net/listener", job: "serves HTTP with limits, and TLS with certificates that are reloaded",
		imports: []string{"internal/net/pki", "internal/net/network", "internal/net/readloop"}, stdlib: true,
	},
	{path: "internal/net/network", job: "opens the sockets of a node and chooses its addresses", stdlib: true},
	{path: "internal/platform/report", job: "formats errors and limits repeated log lines", stdlib: true},
	{path: "internal/platform/processors", job: "lets a small machine run more goroutines at a time than it has cores", stdlib: true},
	{path: "internal/platform/gcpacer", job: "starts a garbage collection after a constant amount of garbage", stdlib: true},
	{path: "internal/platform/memlimit", job: "derives the memory bounds of a node from its control group", stdlib: true},
	{path: "internal/service/backup", job: "keeps the backups of a cluster in a directory or in S3", imports: []string{
		"api", "internal/platform/atomicfile", "internal/cluster/health", "internal/cluster/telemetry", "internal/cluster/datadir", "internal/platform/report",
		"internal/platform/s3", "internal/service/auditlog", "internal/platform/task", "storage",
	}},
	{path: "internal/cluster/waiting", job: "the order in which waiting calls pass a limit or a pool", imports: []string{"internal/access", "api/wire", "mlrefill", "ratelimit"}, stdlib: true},
	{path: "internal/platform/task", job: "goroutines with an owner, and waiting", stdlib: true},
	{path: "internal/cluster/telemetry", job: "records what a node does: metrics, activity samples, busiest agents, denials, traces", imports: []string{
		"internal/cluster/denial", "internal/cluster/episode", "internal/cluster/traffic",
		"internal/access", "api", "api/wire", "crdt", "internal/buildinfo", "internal/cluster/health", "internal/core/refill", "internal/core/replication", "internal/feature/replica", "ratelimit", "rating", "storage",
	}},
	{
		path: "internal/core/policy", job: "finds the policy of a bucket among those of all tenants", imports: []string{"crdt", "ratelimit", "internal/format/glob"}, pure: true,
		stdlib: true,
	},
	{path: "internal/feature/repair", job: "replaces a store without losing what only that store has", pure: true, imports: []string{
		"crdt", "ratelimit", "storage", "internal/core/antientropy", "internal/core/replication", "internal/feature/billing", "internal/feature/keyvalue", "internal/feature/replica",
	}},
	{path: "internal/feature/replica", job: "assembles the state machine of a node, and has the features that span its parts: configuration, rights, " +
		"holds, idempotent calls", pure: true, imports: []string{
		"internal/access", "crdt", "ratelimit", "rating", "storage", "internal/core/commit", "internal/core/register", "internal/core/bucket", "internal/core/replication", "internal/core/quota",
		"internal/feature/billing", "internal/feature/claim", "internal/feature/keyvalue", "internal/core/hold", "internal/core/policy", "internal/core/refill", "internal/core/rights",
		"internal/format/glob", "internal/core/directory", "internal/core/peerqueue",
	}},
	{path: "internal/feature/billing", job: "the ledger: usage events, prices, corrections, statements", pure: true, stdlib: true, imports: []string{
		"crdt", "ratelimit", "rating", "storage", "internal/core/commit", "internal/core/register", "internal/core/bucket", "internal/core/replication", "internal/feature/claim", "internal/core/hold",
		"internal/format/glob", "internal/core/policy",
	}},
	{path: "internal/feature/keyvalue", job: "the key-value store, with the feed of its changes", pure: true, stdlib: true, imports: []string{
		"internal/access", "crdt", "storage", "internal/core/commit", "internal/core/register", "internal/core/bucket", "internal/core/replication", "internal/core/quota",
	}},
	{
		path: "internal/feature/claim", job: "resolves conflicts when two nodes accept the same idempotency key or usage event", pure: true, stdlib: true,
		imports: []string{
			"crdt", "ratelimit", "rating", "internal/core/commit", "internal/core/register", "internal/core/replication", "internal/core/hold",
		},
	},
	{
		path: "internal/core/replication", job: "core: flushes, merges, answers pulls, follows runs and members, collects", pure: true, stdlib: true,
		imports: []string{
			"crdt", "ratelimit", "storage", "internal/core/commit", "internal/core/register", "internal/core/bucket", "internal/core/antientropy", "internal/core/refill",
		},
	},
	{path: "internal/core/bucket", job: "core: owns all cells; decides, counts, captures and joins rows", pure: true, imports: []string{
		"internal/core/control", "internal/core/escrow", "internal/core/peerqueue",
		"internal/access", "crdt", "ratelimit", "storage", "internal/core/commit", "internal/core/register", "internal/core/quota", "internal/core/policy", "internal/core/refill", "internal/core/rights",
		"internal/format/glob",
	}},
	{path: "internal/core/control", job: "core: the stops, resets, deletions and top-ups of agents", pure: true, imports: []string{
		"crdt", "ratelimit", "internal/core/commit", "internal/core/register", "internal/core/policy", "internal/format/glob",
	}},
	{path: "internal/core/escrow", job: "core: one node's rights to one strict limit", pure: true, imports: []string{
		"crdt", "ratelimit", "storage", "internal/core/commit", "internal/core/rights",
	}},
	{path: "internal/core/peerqueue", job: "core: the open requests of decisions to other nodes", pure: true, imports: []string{
		"crdt", "internal/core/commit", "internal/core/escrow", "internal/core/refill",
	}},
	{path: "internal/core/directory", job: "core: lists the names in the table of buckets", pure: true, imports: []string{
		"crdt", "ratelimit", "storage", "internal/core/bucket",
	}},
	{path: "internal/cluster/episode", job: "remembers the denials of one node for seven days", imports: []string{
		"crdt", "internal/platform/atomicfile",
	}},
	{path: "internal/cluster/traffic", job: "keeps the counts of one node's calls for 30 days", imports: []string{
		"crdt", "internal/platform/atomicfile",
	}},
	{path: "internal/cluster/denial", job: "the table of the causes of denials", pure: true, imports: []string{
		"api/wire", "ratelimit",
	}},
	{path: "internal/core/register", job: "core: stores registers, and calls the owner of each space", pure: true, stdlib: true, imports: []string{
		"crdt", "storage", "internal/core/commit", "internal/core/quota",
	}},
	{
		path: "internal/core/commit", job: "core: the state lock, the generations of flushes, and what a call waits for", pure: true, stdlib: true,
		imports: []string{
			"crdt", "storage",
		},
	},
	{path: "internal/core/quota", job: "finds the tenants whose use of a replica is bounded", pure: true, stdlib: true, imports: []string{
		"internal/access", "crdt",
	}},
	{
		path: "internal/core/hold", job: "holds: the table, the archive, amounts, expiry and the encoding",
		imports: []string{"crdt", "ratelimit", "rating"}, pure: true, stdlib: true,
	},
	{
		path: "internal/core/refill", job: "pools and adaptive refill rates of one node", imports: []string{"ratelimit", "mlrefill", "internal/core/rendezvous"}, pure: true,
		stdlib: true,
	},
	{
		path: "internal/core/rights", job: "divides strict limits among the nodes: who has a part, and the transfer of tokens",
		imports: []string{"ratelimit"}, pure: true, stdlib: true,
	},
	{
		path: "internal/core/antientropy", job: "the synchronisation protocol without the network: the messages, and when a page may be applied",
		imports: []string{"crdt", "internal/format/jsonlex"}, pure: true, stdlib: true,
	},
	{
		path: "internal/cluster/discovery", job: "finds the gossip addresses of other nodes: host names, DNS records, EC2 tags", imports: []string{
			"internal/platform/awsconfig", "internal/format/textfile",
		},
	},
	{path: "internal/net/connlimit", job: "limits the connections of a listener, in total and per client address", stdlib: true},
	{
		path: "internal/service/auditlog", job: "the log of administrative changes on one node, in files of bounded size",
		imports: []string{"api/wire", "internal/platform/atomicfile"},
		stdlib:  true,
	},
	{path: "internal/service/packed", job: "compresses the stored response to a reservation", stdlib: true},
	{path: "internal/service/shadow", job: "counts the calls that shadow limits would have denied"},
	{
		path: "internal/service/owner", job: "distinguishes the user that runs the node from other users of the machine",
		imports: []string{"internal/access", "internal/net/network"},
	},
	{
		path: "internal/service/webhook", job: "delivers signed events to the URL of the operator, with retries", imports: []string{
			"internal/access", "internal/platform/task", "internal/format/textfile",
		}, stdlib: true,
	},

	{path: "api", job: "the REST interface, also over the hold stream: routes, parsing, errors and the OpenAPI document", imports: []string{
		"internal/access", "internal/net/fastpath", "internal/net/holdstream", "api/wire", "internal/format/jsonlex", "internal/format/literal", "internal/format/textfile", "internal/core/hold",
		"internal/catalog", "internal/format/keyfile", "ratelimit", "rating", "internal/format/glob", "internal/format/jsondiff",
		"internal/format/decimal", "internal/format/wirejson",
	}},
	{
		path: "internal/net/fastpath", job: "serves the most frequent calls on the raw connection and passes all others to `net/http`",
		imports: []string{"internal/net/readloop"}, stdlib: true,
	},
	{path: "internal/net/holdstream", job: "the WebSocket over which a standalone sidecar opens and ends its holds"},
	{path: "internal/net/readloop", job: "accepts connections, and reads their requests with one system call each", stdlib: true},
	{
		path: "internal/protocol/resp", job: "serves clients of Redis: translates their commands into operations of the API", imports: []string{
			"internal/access", "api", "internal/net/readloop", "internal/protocol/resp/script", "api/wire", "ratelimit",
		}, stdlib: true,
	},
	{path: "internal/protocol/resp/script", job: "runs the Lua scripts of Redis clients within bounds on instructions, time and memory"},
	{
		path: "internal/protocol/envoy", job: "serves the rate limit service of Envoy: translates descriptors into operations of the API", imports: []string{
			"internal/access", "api", "internal/protocol/envoy/descriptor", "api/wire", "internal/core/hold", "ratelimit", "rating",
		},
	},
	{path: "internal/protocol/envoy/descriptor", job: "names the agent of a descriptor of Envoy", pure: true, stdlib: true},
	{
		path: "internal/protocol/envoy/config", job: "translates the configuration of envoyproxy/ratelimit into policies", imports: []string{
			"internal/protocol/envoy/descriptor", "ratelimit", "internal/format/document", "internal/format/glob",
		}, pure: true, stdlib: true,
	},
	{path: "api/wire", job: "the JSON types that server and Go client share", imports: []string{"ratelimit", "rating"}, stdlib: true},
	{path: "client", job: "the Go client, for the command line and for programs", imports: []string{
		"api/wire", "ratelimit", "internal/caller/fallback", "internal/caller/lease", "internal/caller/orphan", "internal/format/wirejson",
		"internal/caller/headers",
	}, stdlib: true},
	{path: "internal/caller/fallback", job: "decides calls while no node answers", imports: []string{"internal/format/wirejson", "api/wire", "ratelimit"}, stdlib: true},
	{path: "internal/caller/headers", job: "passes header fields of the sidecar to the Go client", stdlib: true},
	{path: "internal/caller/lease", job: "renews holds while their calls run", stdlib: true},
	{path: "internal/caller/orphan", job: "searches for reservations whose answer was lost", stdlib: true},
	{
		path: "sidecar", job: "a reverse proxy that limits calls of language models, in front of programs that do not know clawd",
		imports: []string{
			"internal/catalog", "internal/feature/modelcall", "internal/llm/modelname", "internal/llm/providers",
			"internal/access", "api", "api/wire", "internal/format/jsonlex", "internal/format/textfile", "internal/net/listener", "internal/platform/report", "internal/platform/task", "ratelimit", "rating",
		},
	},
	{path: "internal/cli/standalone", job: "runs the sidecar as a process of its own, which reaches the nodes through the API", imports: []string{
		"internal/format/wirejson",
		"internal/access", "api", "internal/net/holdstream", "api/wire", "client", "ratelimit", "rating", "sidecar", "internal/net/connlimit", "internal/net/listener",
		"internal/net/network", "internal/platform/report", "internal/platform/task", "internal/caller/fallback", "internal/caller/lease",
		"internal/caller/orphan", "internal/caller/headers",
	}},
	{path: "internal/cli/launch", job: "runs a program under a budget of money, for `clawd run`", imports: []string{
		"api/wire", "client", "internal/cluster/waiting", "internal/cli/launch/adapter", "internal/cli/launch/environ", "internal/cli/launch/plaintext",
		"internal/cli/launch/proc", "internal/cli/launch/proxy", "internal/cli/launch/runreport", "internal/cli/launch/runstate",
		"internal/cli/launch/shim", "internal/cli/launch/sysnet", "internal/cli/launch/terms", "internal/cli/launch/wiring",
		"internal/cli/standalone", "internal/format/textfile", "ratelimit", "rating", "sidecar",
	}},
	{path: "internal/cli/launch/adapter", job: "keeps the calls of a known agent inside its run", imports: []string{
		"internal/cli/launch/environ", "internal/cli/launch/terms", "internal/cli/launch/wiring", "internal/llm/providers",
		"internal/format/textfile",
	}},
	{path: "internal/cli/launch/environ", job: "reads the variables and the files from which programs take their settings", imports: []string{
		"internal/format/textfile", "internal/platform/atomicfile",
	}},
	{path: "internal/cli/launch/plaintext", job: "fits texts that a program has chosen into names and terminals"},
	{path: "internal/cli/launch/proc", job: "follows the processes of a run", imports: []string{
		"internal/platform/task",
	}},
	{path: "internal/cli/launch/proxy", job: "the HTTPS proxy of a run", imports: []string{
		"internal/cli/launch/environ", "internal/cli/launch/proc", "internal/cli/launch/runreport", "internal/cli/launch/sysnet",
		"internal/cli/launch/wiring", "internal/net/listener", "internal/platform/task",
	}},
	{path: "internal/cli/launch/runreport", job: "tells people and programs what has happened in a run", imports: []string{
		"client", "internal/cli/launch/environ", "internal/cli/launch/plaintext", "internal/cli/launch/proc",
		"internal/cli/launch/terms", "internal/cli/launch/wiring", "internal/llm/providers", "rating",
	}},
	{path: "internal/cli/launch/runstate", job: "runs the node that the runs of one user share", imports: []string{
		"client", "internal/access", "internal/cli/launch/plaintext", "internal/cli/launch/proc", "internal/cli/launch/terms",
		"internal/platform/task", "node", "rating",
	}},
	{path: "internal/cli/launch/shim", job: "puts clawd in front of the command of an agent", imports: []string{
		"internal/platform/atomicfile", "internal/cli/launch/environ", "internal/cli/launch/proc", "internal/format/textfile",
	}},
	{path: "internal/cli/launch/sysnet", job: "reads the network settings of the operating system"},
	{path: "internal/cli/launch/terms", job: "the rules for what an agent may spend under `clawd run`", imports: []string{
		"client", "internal/platform/atomicfile", "internal/catalog", "internal/cli/launch/plaintext", "internal/format/textfile", "ratelimit", "rating",
	}},
	{path: "internal/cli/launch/wiring", job: "decides how the calls of a program reach its run", imports: []string{
		"internal/cli/launch/environ", "internal/cli/launch/sysnet", "internal/llm/providers", "sidecar",
	}},
	{
		path: "internal/service/console", job: "the web console at `/ui/`: static files that call the API with the key of their user",
		imports: []string{"internal/service/console/reference"}, stdlib: true,
	},
	{path: "internal/service/console/reference", job: "renders the OpenAPI document as a web page"},

	{
		path: "storage", job: "counter rows and registers on disk: atomic batches, the by-seq index, snapshots, backup",
		imports: []string{"crdt"},
	},
	{
		path: "crdt", job: "the replicated counter rows and registers, their join, and their encoding for disk and network", pure: true,
		stdlib: true,
	},
	{path: "ratelimit", job: "policies, token buckets, calendars and decisions", imports: []string{"internal/format/decimal", "internal/format/glob", "internal/llm/modelname"}, pure: true, stdlib: true},
	{
		path: "rating", job: "prices and tiers: turns usage into charges, in integers", imports: []string{"internal/format/decimal", "internal/format/glob", "internal/llm/modelname"}, pure: true,
		stdlib: true,
	},
	{path: "internal/catalog", job: "the included prices of public providers", imports: []string{"rating", "internal/llm/modelname", "internal/format/glob"}, pure: true, stdlib: true},
	{
		path: "internal/feature/modelcall", job: "the rules for the cost of a model call: what its hold takes, and what its settlement bills", pure: true, stdlib: true,
		imports: []string{"api/wire", "internal/catalog", "internal/core/hold", "internal/format/jsonlex", "internal/llm/modelname", "ratelimit", "rating"},
	},
	{path: "internal/llm/modelname", job: "the rule for the names of models and providers", imports: []string{"internal/format/glob", "internal/llm/providers"}, pure: true, stdlib: true},
	{path: "internal/llm/providers", job: "the table of the providers of models", imports: []string{"internal/format/glob"}, pure: true, stdlib: true},
	{
		path: "internal/access", job: "API keys, roles, tenants and quotas: decides who may do what", imports: []string{"internal/format/glob"}, pure: true,
		stdlib: true,
	},
	{path: "internal/net/pki", job: "creates and reads the certificates of a cluster", imports: []string{"internal/platform/atomicfile", "internal/format/textfile"}, stdlib: true},
	{path: "mlrefill", job: "forecasts demand and plans refill rates and shares of pools", pure: true, stdlib: true},
	{path: "internal/service/sizing", job: "forecasts the number of tokens of a model's answer", pure: true, stdlib: true},
	{path: "internal/format/tflite", job: "reads small dense networks from `.tflite` files", pure: true, stdlib: true},

	{
		path: "internal/cli/replay", job: "runs recorded traffic through the limiter in virtual time and reports the effect of a policy", imports: []string{
			"ratelimit", "mlrefill", "internal/cli/trace", "internal/core/refill", "internal/cli/refillsim",
		},
	},
	{
		path: "internal/cli/refillsim", job: "connects the refill controllers of several nodes in virtual time",
		imports: []string{"ratelimit", "mlrefill", "internal/core/refill"}, pure: true, stdlib: true,
	},
	{
		path: "internal/cli/verify", job: "checks a running cluster from outside: limits, totals, replication", imports: []string{
			"client", "ratelimit", "internal/cli/load", "internal/cli/witness",
		}, stdlib: true,
	},
	{
		path: "internal/cli/load", job: "sends consume calls at a given rate and records the answers",
		imports: []string{"client", "internal/cli/witness"}, stdlib: true,
	},
	{path: "internal/cli/witness", job: "compares recorded answers with the totals of the cluster and with one central bucket", stdlib: true},
	{path: "internal/cli/importers", job: "reads files of usage, prices, people and keys, and sends their contents to a node", imports: []string{
		"api/wire", "client", "ratelimit", "rating", "internal/access", "internal/catalog", "internal/cli/hint", "internal/format/document", "internal/format/literal",
		"internal/cli/progress", "internal/cli/tabular", "internal/platform/task", "internal/format/textfile", "internal/cli/trace",
		"internal/feature/modelcall",
	}, stdlib: true},
	{path: "internal/cli/hint", job: "attaches a remedy to an error", pure: true, stdlib: true},
	{path: "internal/cli/top", job: "the terminal display of `clawd top`", imports: []string{"client"}},
	{path: "internal/cli/cost", job: "estimates machines and cost of a cluster from measured figures", stdlib: true},
	{
		path: "internal/cli/trace", job: "reads recorded traffic: the meaning of the columns of access logs, exports and published traces",
		imports: []string{"internal/cli/tabular"}, stdlib: true,
	},
	{path: "internal/cli/tabular", job: "reads tables from files as people save them: CSV, JSON and access logs", imports: []string{
		"internal/format/jsonlex", "internal/format/literal", "internal/format/textfile",
	}},
	{path: "internal/cli/progress", job: "the progress line of long commands", stdlib: true},
	{path: "internal/platform/atomicfile", job: "replaces a file in one step", stdlib: true},
	{path: "internal/platform/errkind", job: "the kinds of errors; every package may import it", pure: true, stdlib: true},
	{path: "internal/format/jsonlex", job: "finds the tokens of JSON text", pure: true, stdlib: true},
	{path: "internal/format/wirejson", job: "the JSON codec of the API and of its Go clients", imports: []string{"internal/format/decimal"}},
	{path: "internal/format/glob", job: "matches names against patterns", pure: true},
	{path: "internal/format/textfile", job: "reads the short texts that users pass: keys, addresses, PEM files, variables"},
	{path: "internal/format/shell", job: "quotes the names in commands that people paste; every package may import it", pure: true, stdlib: true},
	{path: "internal/format/jsondiff", job: "finds the fields in which two JSON values differ", pure: true, stdlib: true},
	{path: "internal/format/keyfile", job: "defines the file with a member's key", imports: []string{"internal/format/textfile"}, stdlib: true},
	{path: "internal/format/literal", job: "parses the values that users write: numbers, sizes, durations, rates, dates", imports: []string{
		"internal/format/decimal",
	}, pure: true, stdlib: true},
	{path: "internal/format/decimal", job: "parses decimal numbers exactly", pure: true, stdlib: true},
	{path: "internal/format/document", job: "reads YAML and JSON files and says where an error is", imports: []string{
		"internal/format/jsonlex", "internal/format/literal", "internal/format/textfile",
	}},
	{path: "internal/platform/awsconfig", job: "finds the region and the credentials for calls to AWS"},
	{path: "internal/platform/s3", job: "writes, reads, lists and deletes the objects of an S3 bucket", imports: []string{"internal/platform/awsconfig"}},
	{path: "internal/buildinfo", job: "the version and commit of the binary", stdlib: true},
}

// unrestricted lists the directories of tests, tools and generators: their packages need no row and may import anything.
var unrestricted = []string{
	"examples",
	"test", "bench", "tools", "deploy", "docs", "terraform",
}

// library is a dependency that only some packages may import, in their tests too, so that replacing it changes one
// package.
type library struct {
	path string
	in   []string
	hint string // what other packages do instead
}

var libraries = []library{
	// The crash tests take the disk away under the store.
	{"github.com/cockroachdb/pebble", []string{"storage", "test/crash", "test/faults", "test/rawstore"}, "use storage.Store"},
	{"github.com/yuin/gopher-lua", []string{"internal/protocol/resp/script"}, "use script.Compile, which bounds what a script can do"},
	{"github.com/hashicorp/serf", []string{"node", "internal/cluster/membership"}, "membership belongs to node"},
	{"github.com/hashicorp/memberlist", []string{"node", "internal/cluster/membership"}, "membership belongs to node"},
	{"github.com/aws/aws-sdk-go-v2", []string{"internal/cluster/discovery", "sidecar", "internal/platform/awsconfig", "internal/platform/s3"}, "use one of them"},
	{"github.com/coder/websocket", []string{"internal/net/holdstream", "test/abuse"}, "use holdstream.Conn"},
	{"github.com/gorilla/mux", []string{"api"}, "take an http.Handler"},
}

// vagueNames do not say what a package contains, so unrelated code collects in it.
var vagueNames = []string{
	"util", "utils", "common", "types", "helper", "helpers", "misc",
}

// effects are standard packages that do I/O or draw random numbers. time is not among them, because durations are
// arithmetic; impure lists its functions that read the clock.
var effects = []string{"net", "os", "syscall", "log", "crypto/rand", "math/rand"}

// seedable lies under math/rand, but its generators can be passed as arguments.
const seedable = "math/rand/v2"

// impure lists the functions of allowed packages that read the clock, wait, or use a global random generator.
var impure = map[string][]string{
	"time": {"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"},
	seedable: {
		"Int", "IntN", "Int32", "Int32N", "Int64", "Int64N", "Uint", "UintN", "Uint32", "Uint32N", "Uint64", "Uint64N",
		"N", "Float32", "Float64", "NormFloat64", "ExpFloat64", "Perm", "Shuffle",
	},
}

// rules returns all rules, one for each line of the tables above.
func rules() []rule {
	all := []rule{everyPackageHasARow()}
	for _, r := range packages {
		all = append(all, importsOnly(r))
		if r.pure {
			all = append(all, pure(r))
		}
		if r.stdlib {
			all = append(all, standardLibraryOnly(r))
		}
	}
	for _, l := range libraries {
		all = append(all, importedOnlyBy(l))
	}
	return append(all, noVagueNames(), noHiddenStatements(), onlyStablePackagesAreImportable(), noGroupsImportEachOther())
}

func everyPackageHasARow() rule {
	return rule{"every package has a row", func(files []source) (lines []string) {
		for _, f := range files {
			known := slices.ContainsFunc(packages, func(r packageRule) bool { return r.path == f.pkg })
			if !known && !slices.ContainsFunc(unrestricted, func(tree string) bool { return within(f.pkg, tree) }) {
				lines = append(lines, fmt.Sprintf("%s: package %s has no row in test/archtest/rules.go; only packages under %s need none",
					f.path, f.pkg, list(unrestricted)))
			}
		}
		return lines
	}}
}

func importsOnly(r packageRule) rule {
	return rule{r.path + " imports of clawd only " + list(r.imports), func(files []source) (lines []string) {
		for _, f := range code(files, r.path) {
			for _, imp := range f.ours() {
				if !slices.Contains(r.imports, imp) && imp != "internal/platform/errkind" && imp != "internal/format/shell" {
					lines = append(lines, fmt.Sprintf("%s imports %s; %s may import %s", f.path, imp, r.path, list(r.imports)))
				}
			}
		}
		return lines
	}}
}

func pure(r packageRule) rule {
	return rule{r.path + " reads no clock and does no I/O", func(files []source) (lines []string) {
		for _, f := range code(files, r.path) {
			for _, imp := range f.imports {
				if imp != seedable && slices.ContainsFunc(effects, func(e string) bool { return within(imp, e) }) {
					lines = append(lines, fmt.Sprintf("%s imports %s; pass its result as an argument", f.path, imp))
				}
			}
			for _, use := range f.uses {
				if slices.Contains(impure[use.pkg], use.name) {
					lines = append(lines, fmt.Sprintf("%s uses %s.%s; pass the time or the generator as an argument", f.path, use.pkg, use.name))
				}
			}
		}
		return lines
	}}
}

func standardLibraryOnly(r packageRule) rule {
	return rule{r.path + " imports no third-party package", func(files []source) (lines []string) {
		for _, f := range code(files, r.path) {
			for _, imp := range f.imports {
				first, _, _ := strings.Cut(imp, "/")
				if strings.Contains(first, ".") && !within(imp, module) {
					lines = append(lines, fmt.Sprintf("%s imports %s; %s may import the standard library and %s", f.path, imp, r.path, list(r.imports)))
				}
			}
		}
		return lines
	}}
}

func importedOnlyBy(l library) rule {
	return rule{l.path + " is imported only by " + list(l.in), func(files []source) (lines []string) {
		for _, f := range files {
			if slices.Contains(l.in, f.pkg) {
				continue
			}
			for _, imp := range f.imports {
				if within(imp, l.path) {
					lines = append(lines, fmt.Sprintf("%s imports %s, which is allowed in %s; %s", f.path, imp, list(l.in), l.hint))
				}
			}
		}
		return lines
	}}
}

func noVagueNames() rule {
	return rule{"package names state the content", func(files []source) (lines []string) {
		for _, f := range files {
			dir := f.pkg[strings.LastIndex(f.pkg, "/")+1:]
			for _, bad := range vagueNames {
				if f.name == bad || dir == bad {
					lines = append(lines, fmt.Sprintf("%s: package name %q does not state its content; move the code to the package of its concept "+
						"(not allowed: %s)",
						f.path, bad, list(vagueNames)))
				}
			}
		}
		return lines
	}}
}

// code returns the files of a package without its tests.
func code(files []source, pkg string) (in []source) {
	for _, f := range files {
		if f.pkg == pkg && !f.test {
			in = append(in, f)
		}
	}
	return in
}

// within reports whether p is root or lies under it.
func within(p, root string) bool {
	return p == root || strings.HasPrefix(p, root+"/")
}

func list(names []string) string {
	if len(names) == 0 {
		return "nothing"
	}
	return strings.Join(names, ", ")
}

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
	job     string   // one sentence, for the table in docs/internals/architecture.md
	imports []string // the clawd packages that it may import
	pure    bool     // no clock, no randomness, no I/O: the package also runs in virtual time
	stdlib  bool     // no third-party packages
}

// packages lists every package of the product. After a change, `make architecture` updates the page.
var packages = []packageRule{
	{
		path: "cmd/clawd", job: "the command line: flags, environment and configuration file for `clawd serve`, and the commands for operators",
		imports: []string{
			"access", "pki", "node", "node/gcpacer", "node/owner", "client", "api/wire", "ratelimit", "rating", "rating/catalog", "replay",
			"internal/cost", "verify", "sidecar", "internal/buildinfo", "internal/progress", "internal/top",
			"node/backup", "node/memlimit",
			"internal/document", "internal/literal", "internal/tabular", "internal/textfile", "internal/trace", "sidecar/standalone",
			"api/envoy/config", "launch",
		},
	},
	{path: "node", job: "the process: options, start, background loops, listeners, shutdown", imports: []string{
		"node/backup", "node/memlimit",
		"access", "api", "api/envoy", "api/fastpath", "api/readloop", "api/resp", "api/wire", "console", "crdt", "internal/textfile", "mlrefill",
		"mlrefill/tflite", "node/antientropy", "node/auditlog", "node/bucket", "node/commit", "node/connlimit", "node/discovery", "node/flush",
		"node/edge", "node/edge/tunnel", "pki",
		"node/gcpacer", "node/health", "node/hold", "node/listener", "node/membership", "node/network", "node/owner", "node/peering",
		"node/refill", "node/replica", "node/replication", "node/report", "node/service", "node/task", "node/telemetry", "node/webhook",
		"ratelimit", "rating", "sidecar", "storage",
	}},
	{path: "node/service", job: "implements the interfaces of `api` on top of the replica", imports: []string{
		"access", "api", "api/wire", "crdt", "internal/glob", "mlrefill", "mlrefill/sizing", "node/auditlog", "node/billing", "node/bucket",
		"node/claim", "node/commit", "node/health", "node/hold", "node/keyvalue", "node/membership", "node/refill", "node/replica",
		"node/replication", "node/task", "node/telemetry", "node/webhook", "ratelimit", "rating", "rating/catalog", "node/edge",
	}},
	{
		path: "node/edge", job: "the protocol between edge nodes and their homes, without the network: reports, notices, the choice of a home",
		imports: []string{"crdt", "node/bucket", "node/replica", "node/replication", "ratelimit", "storage"}, pure: true, stdlib: true,
	},
	{path: "node/edge/tunnel", job: "connects an edge node to the peer listener of a full node", stdlib: true},
	{path: "node/health", job: "the phase of a node and the reasons for which it is degraded", imports: []string{"api/wire"}, stdlib: true},
	{path: "node/membership", job: "finds the other nodes of the cluster with Serf: identity, addresses, presence", imports: []string{
		"crdt", "node/discovery", "node/health", "node/network", "node/report", "node/task",
	}},
	{path: "node/peering", job: "exchanges data with the other nodes over HTTP, and watches them: push, pull, bootstrap, authentication, " +
		"consistency check", imports: []string{
		"access", "api", "api/readloop", "api/wire", "crdt", "node/antientropy", "node/bucket", "node/commit", "node/health", "node/listener",
		"node/membership", "node/network", "node/refill", "node/replica", "node/replication", "node/report", "node/rights", "node/task",
		"node/telemetry", "pki", "ratelimit", "storage",
	}},
	{path: "node/flush", job: "commits the flushes of the replica, and wakes the callers that wait for them", imports: []string{
		"crdt", "node/antientropy", "node/bucket", "node/health", "node/replica", "node/replication", "node/task", "node/telemetry", "storage",
	}},
	{
		path: "node/listener", job: "serves HTTP with limits, and TLS with certificates that are reloaded",
		imports: []string{"pki", "node/network"}, stdlib: true,
	},
	{path: "node/network", job: "opens the sockets of a node and chooses its addresses", stdlib: true},
	{path: "node/report", job: "formats errors and limits repeated log lines", stdlib: true},
	{path: "node/gcpacer", job: "starts a garbage collection after a constant amount of garbage", stdlib: true},
	{path: "node/memlimit", job: "derives the memory bounds of a node from its control group", stdlib: true},
	{
		path: "node/backup", job: "keeps the backups of a cluster in a directory or in S3", imports: []string{
			"storage", "node/task", "internal/s3",
		},
	},
	{path: "node/task", job: "goroutines with an owner, and waiting", stdlib: true},
	{path: "node/telemetry", job: "records what a node does: metrics, activity samples, busiest agents, denials, traces", imports: []string{
		"access", "api", "api/wire", "crdt", "internal/buildinfo", "node/health", "node/refill", "node/replica", "ratelimit", "rating", "storage",
	}},
	{
		path: "node/policy", job: "finds the policy of a bucket among those of all tenants", imports: []string{"crdt", "ratelimit"}, pure: true,
		stdlib: true,
	},
	{path: "node/replica", job: "assembles the state machine of a node, and has the features that span its parts: configuration, rights, " +
		"holds, idempotent calls", pure: true, imports: []string{
		"access", "crdt", "ratelimit", "rating", "storage", "node/commit", "node/register", "node/bucket", "node/replication", "node/quota",
		"node/billing", "node/claim", "node/keyvalue", "node/hold", "node/policy", "node/refill", "node/rights",
	}},
	{path: "node/billing", job: "the ledger: usage events, prices, corrections, statements", pure: true, stdlib: true, imports: []string{
		"crdt", "ratelimit", "rating", "storage", "node/commit", "node/register", "node/bucket", "node/replication", "node/claim", "node/hold",
	}},
	{path: "node/keyvalue", job: "the key-value store, with the feed of its changes", pure: true, stdlib: true, imports: []string{
		"access", "crdt", "storage", "node/commit", "node/register", "node/bucket", "node/replication", "node/quota",
	}},
	{
		path: "node/claim", job: "resolves conflicts when two nodes accept the same idempotency key or usage event", pure: true, stdlib: true,
		imports: []string{
			"crdt", "ratelimit", "rating", "node/commit", "node/register", "node/replication", "node/hold",
		},
	},
	{
		path: "node/replication", job: "core: flushes, merges, answers pulls, follows runs and members, collects", pure: true, stdlib: true,
		imports: []string{
			"crdt", "ratelimit", "storage", "node/commit", "node/register", "node/bucket", "node/antientropy", "node/refill",
		},
	},
	{path: "node/bucket", job: "core: owns all cells; decides, counts, captures and joins rows", pure: true, imports: []string{
		"access", "crdt", "ratelimit", "storage", "node/commit", "node/register", "node/quota", "node/policy", "node/refill", "node/rights",
		"internal/glob",
	}},
	{path: "node/register", job: "core: stores registers, and calls the owner of each space", pure: true, stdlib: true, imports: []string{
		"crdt", "storage", "node/commit", "node/quota",
	}},
	{
		path: "node/commit", job: "core: the state lock, the generations of flushes, and what a call waits for", pure: true, stdlib: true,
		imports: []string{
			"crdt", "storage",
		},
	},
	{path: "node/quota", job: "finds the tenants whose use of a replica is bounded", pure: true, stdlib: true, imports: []string{
		"access", "crdt",
	}},
	{
		path: "node/hold", job: "holds: the table, the archive, amounts, expiry and the encoding",
		imports: []string{"crdt", "ratelimit", "rating"}, pure: true, stdlib: true,
	},
	{
		path: "node/refill", job: "pools and adaptive refill rates of one node", imports: []string{"ratelimit", "mlrefill"}, pure: true,
		stdlib: true,
	},
	{
		path: "node/rights", job: "divides strict limits among the nodes: who has a part, and the transfer of tokens",
		imports: []string{"ratelimit"}, pure: true, stdlib: true,
	},
	{
		path: "node/antientropy", job: "the synchronisation protocol without the network: the messages, and when a page may be applied",
		imports: []string{"crdt"}, pure: true, stdlib: true,
	},
	{
		path: "node/discovery", job: "finds the gossip addresses of other nodes: host names, DNS records, EC2 tags", imports: []string{
			"internal/awsconfig", "internal/textfile",
		},
	},
	{path: "node/connlimit", job: "limits the connections of a listener, in total and per client address", stdlib: true},
	{
		path: "node/auditlog", job: "the log of administrative changes on one node, in files of bounded size", imports: []string{"api/wire"},
		stdlib: true,
	},
	{
		path: "node/owner", job: "distinguishes the user that runs the node from other users of the machine",
		imports: []string{"access", "node/network"},
	},
	{
		path: "node/webhook", job: "delivers signed events to the URL of the operator, with retries", imports: []string{
			"access", "node/task", "internal/textfile",
		}, stdlib: true,
	},

	{path: "api", job: "the REST interface, also over the hold stream: routes, parsing, errors and the OpenAPI document", imports: []string{
		"access", "api/fastpath", "api/holdstream", "api/wire", "internal/jsonlex", "internal/literal", "internal/textfile", "node/hold",
		"ratelimit", "rating",
	}},
	{
		path: "api/fastpath", job: "serves the most frequent calls on the raw connection and passes all others to `net/http`",
		imports: []string{"api/readloop"}, stdlib: true,
	},
	{path: "api/holdstream", job: "the WebSocket over which a standalone sidecar opens and ends its holds"},
	{path: "api/readloop", job: "accepts connections, and reads their requests with one system call each", stdlib: true},
	{
		path: "api/resp", job: "serves clients of Redis: translates their commands into operations of the API", imports: []string{
			"access", "api", "api/readloop", "api/resp/script", "api/wire", "ratelimit", "internal/glob",
		}, stdlib: true,
	},
	{path: "api/resp/script", job: "runs the Lua scripts of Redis clients within bounds on instructions, time and memory"},
	{
		path: "api/envoy", job: "serves the rate limit service of Envoy: translates descriptors into operations of the API", imports: []string{
			"access", "api", "api/envoy/descriptor", "api/wire", "node/hold", "ratelimit", "rating",
		},
	},
	{path: "api/envoy/descriptor", job: "names the agent of a descriptor of Envoy", pure: true, stdlib: true},
	{
		path: "api/envoy/config", job: "translates the configuration of envoyproxy/ratelimit into policies", imports: []string{
			"api/envoy/descriptor", "ratelimit", "internal/document", "internal/glob",
		}, pure: true, stdlib: true,
	},
	{path: "api/wire", job: "the JSON types that server and Go client share", imports: []string{"ratelimit", "rating"}, stdlib: true},
	{path: "client", job: "the Go client, for the command line and for programs", imports: []string{"api/wire"}, stdlib: true},
	{
		path: "sidecar", job: "a reverse proxy that limits calls of language models, in front of programs that do not know clawd",
		imports: []string{
			"access", "api", "api/wire", "internal/jsonlex", "internal/textfile", "node/listener", "node/report", "ratelimit", "rating",
		},
	},
	{path: "sidecar/standalone", job: "runs the sidecar as a process of its own, which reaches the nodes through the API", imports: []string{
		"access", "api", "api/holdstream", "api/wire", "client", "ratelimit", "rating", "sidecar", "node/connlimit", "node/listener",
		"node/network", "node/report", "node/task",
	}},
	{path: "launch", job: "runs a program under a budget of money, for `clawd run`", imports: []string{
		"access", "api/wire", "client", "node", "node/task", "ratelimit", "rating", "sidecar", "sidecar/standalone",
	}},
	{
		path: "console", job: "the web console at `/ui/`: static files that call the API with the key of their user",
		imports: []string{"console/reference"}, stdlib: true,
	},
	{path: "console/reference", job: "renders the OpenAPI document as a web page"},

	{
		path: "storage", job: "counter rows and registers on disk: atomic batches, the by-seq index, snapshots, backup",
		imports: []string{"crdt"},
	},
	{
		path: "crdt", job: "the replicated counter rows and registers, their join, and their encoding for disk and network", pure: true,
		stdlib: true,
	},
	{path: "ratelimit", job: "policies, token buckets, calendars and decisions", imports: []string{"internal/glob"}, pure: true, stdlib: true},
	{
		path: "rating", job: "prices and tiers: turns usage into charges, in integers", imports: []string{"internal/glob"}, pure: true,
		stdlib: true,
	},
	{path: "rating/catalog", job: "the included prices of public providers", imports: []string{"rating"}, pure: true, stdlib: true},
	{
		path: "access", job: "API keys, roles, tenants and quotas: decides who may do what", imports: []string{"internal/glob"}, pure: true,
		stdlib: true,
	},
	{path: "pki", job: "creates and reads the certificates of a cluster", imports: []string{"internal/textfile"}, stdlib: true},
	{path: "mlrefill", job: "forecasts demand and plans refill rates and shares of pools", pure: true, stdlib: true},
	{path: "mlrefill/sizing", job: "forecasts the number of tokens of a model's answer", pure: true, stdlib: true},
	{path: "mlrefill/tflite", job: "reads small dense networks from `.tflite` files", pure: true, stdlib: true},

	{
		path: "replay", job: "runs recorded traffic through the limiter in virtual time and reports the effect of a policy", imports: []string{
			"ratelimit", "mlrefill", "internal/trace", "node/refill",
		},
	},
	{
		path: "verify", job: "checks a running cluster from outside: limits, totals, replication", imports: []string{
			"client", "ratelimit", "internal/load", "internal/witness",
		}, stdlib: true,
	},
	{
		path: "internal/load", job: "sends consume calls at a given rate and records the answers",
		imports: []string{"client", "internal/witness"}, stdlib: true,
	},
	{path: "internal/witness", job: "compares recorded answers with the totals of the cluster and with one central bucket", stdlib: true},
	{path: "internal/top", job: "the terminal display of `clawd top`", imports: []string{"client"}},
	{path: "internal/cost", job: "estimates machines and cost of a cluster from measured figures", stdlib: true},
	{
		path: "internal/trace", job: "reads recorded traffic: the meaning of the columns of access logs, exports and published traces",
		imports: []string{"internal/tabular"}, stdlib: true,
	},
	{path: "internal/tabular", job: "reads tables from files as people save them: CSV, JSON and access logs", imports: []string{
		"internal/jsonlex",
	}},
	{path: "internal/progress", job: "the progress line of long commands", stdlib: true},
	{path: "internal/errkind", job: "the kinds of errors; every package may import it", pure: true, stdlib: true},
	{path: "internal/jsonlex", job: "finds the tokens of JSON text", pure: true, stdlib: true},
	{path: "internal/glob", job: "matches names against patterns", pure: true},
	{path: "internal/textfile", job: "reads the short texts that users pass: keys, addresses, PEM files, variables", stdlib: true},
	{path: "internal/literal", job: "parses the values that users write: numbers, sizes, durations, rates, dates", pure: true, stdlib: true},
	{path: "internal/document", job: "reads YAML and JSON files and says where an error is", imports: []string{
		"internal/jsonlex", "internal/literal", "internal/textfile",
	}},
	{path: "internal/awsconfig", job: "finds the region and the credentials for calls to AWS"},
	{path: "internal/s3", job: "writes, reads, lists and deletes the objects of an S3 bucket", imports: []string{"internal/awsconfig"}},
	{path: "internal/buildinfo", job: "the version and commit of the binary", stdlib: true},
}

// unrestricted lists the directories of tests, tools and generators: their packages need no row and may import anything.
var unrestricted = []string{"internal", "test", "bench", "deploy", "docs", "terraform"}

// library is a dependency that only some packages may import, in their tests too, so that replacing it changes one
// package.
type library struct {
	path string
	in   []string
	hint string // what other packages do instead
}

var libraries = []library{
	// The crash tests take the disk away under the store.
	{"github.com/cockroachdb/pebble", []string{"storage", "test/crash", "test/faults"}, "use storage.Store"},
	{"github.com/yuin/gopher-lua", []string{"api/resp/script"}, "use script.Compile, which bounds what a script can do"},
	{"github.com/hashicorp/serf", []string{"node", "node/membership"}, "membership belongs to node"},
	{"github.com/hashicorp/memberlist", []string{"node", "node/membership"}, "membership belongs to node"},
	{"github.com/aws/aws-sdk-go-v2", []string{"node/discovery", "sidecar", "internal/awsconfig", "internal/s3"}, "use one of them"},
	{"github.com/coder/websocket", []string{"api/holdstream"}, "use holdstream.Conn"},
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
	return append(all, noVagueNames())
}

func everyPackageHasARow() rule {
	return rule{"every package has a row", func(files []source) (lines []string) {
		for _, f := range files {
			known := slices.ContainsFunc(packages, func(r packageRule) bool { return r.path == f.pkg })
			if !known && !slices.ContainsFunc(unrestricted, func(tree string) bool { return within(f.pkg, tree) }) {
				lines = append(lines, fmt.Sprintf("%s: package %s has no row in internal/archtest/rules.go; only packages under %s need none",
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
				if !slices.Contains(r.imports, imp) && imp != "internal/errkind" {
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

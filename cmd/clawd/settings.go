package main

import (
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/internal/platform/memlimit"
	"github.com/openclaw/clawd/node"
)

// settings are the settings of `clawd serve`. Flags hold the values, whatever their source is;
// see load.
type settings struct {
	configFile string

	name, dataDir, cluster                    string
	http, peer, gossip, admin                 string
	gateways                                  node.Gateways
	backups                                   node.Backups
	role                                      roleSettings
	advHTTP, advPeer, advGossip               string
	join                                      []string
	gossipKeyFile, refillModel                string
	allowedHosts                              []string
	insecure, autoRebuild, startAlone, legacy bool
	console, gateway                          bool
	strictAuth, openMetrics                   bool
	tlsCert, tlsKey, tlsCA, tlsMode           string
	peerSecretFile, adminKeyFile              string
	peerCert, peerKey, peerCA                 string
	webhookURL, webhookSecretFile             string
	webhookPrivate                            bool
	policy                                    policyValue
	logLevel, logFormat, otlp                 string
	accessLog                                 float64
	flush, pull, audit, drain, wait           time.Duration
	auditLogAge, denialsAge                   time.Duration
	probe                                     time.Duration
	topAgents, hotAgents                      int
	peerRows                                  int
	cache, headroom                           sizeValue

	maxConns, maxConnsAddr, maxWatchers    int
	maxHeld, maxHeader                     sizeValue
	headerTime, bodyTime, answerTime, idle time.Duration
}

// register declares the flags with the defaults of package node.
func (s *settings) register(f *pflag.FlagSet) {
	d := node.Options{}.WithDefaults()
	s.policy = policyValue{d.DefaultPolicy}
	s.cache = sizeValue(d.CacheBytes + memlimit.ExtraCacheBytes(memlimit.Bytes()))
	s.headroom = sizeValue(d.HeapHeadroom)
	s.maxHeld, s.maxHeader = sizeValue(d.MaxHeldBytes), sizeValue(d.Patience.HeaderBytes)

	f.StringVar(&s.configFile, "config", textfile.Getenv("CLAWD_CONFIG"),
		"YAML file with these settings; write '_' instead of '-' in their names")

	f.StringVar(&s.name, "name", "", "name of this node (default: hostname and four digits of the node ID)")
	s.role.register(f)
	f.StringVar(&s.dataDir, "data-dir", d.DataDir, "data directory; only one process can use it at a time")
	f.StringVar(&s.cluster, "cluster", d.Cluster, "name of the cluster; nodes of other clusters are rejected")
	f.StringSliceVar(&s.join, "join", nil, "node to join: host:port, dns:NAME, file:PATH or aws:tag=KEY:VALUE[,region=NAME]; can be repeated")

	f.StringVar(&s.http, "http-addr", d.HTTPAddr, "listen address of the API; port 0 selects a free port")
	f.StringVar(&s.peer, "peer-addr", d.PeerAddr, "listen address for replication between nodes")
	f.StringVar(&s.gossip, "gossip-addr", d.GossipAddr, "listen address for cluster membership, TCP and UDP")
	f.StringVar(&s.admin, "admin-addr", d.AdminAddr,
		"listen address for metrics, health checks and pprof (default: metrics on http-addr, no pprof)")
	f.BoolVar(&s.gateway, "gateway", false, gatewayHelp)
	registerGateways(f, &s.gateways)
	f.StringVar(&s.advHTTP, "advertise-http", "", "host:port at which others reach http-addr, if it differs")
	f.StringVar(&s.advPeer, "advertise-peer", "", "host:port at which others reach peer-addr, if it differs")
	f.StringVar(&s.advGossip, "advertise-gossip", "", "ip:port at which others reach gossip-addr, if it differs")
	f.StringVar(&s.gateways.Sidecar.Advertise, "advertise-sidecar", "",
		"URL at which people reach sidecar-addr, for the files with their keys and the links in denials")

	f.StringSliceVar(&s.allowedHosts, "allowed-hosts", nil,
		"additional host names that callers without an API key may use, such as clawd.example.com or .example.com")
	f.StringVar(&s.gossipKeyFile, "gossip-key-file", "",
		"file with the base64 key (16, 24 or 32 bytes) that encrypts gossip; the same on all nodes")
	f.StringVar(&s.peerSecretFile, "peer-secret-file", "",
		"file with the secret (at least 32 bytes) that signs requests and responses between nodes, for clusters without certificates")
	f.StringVar(&s.peerCert, "peer-cert-file", "", "PEM certificate of this node for its peers, with its node ID (clawd ca issue)")
	f.StringVar(&s.peerKey, "peer-key-file", "", "PEM private key of peer-cert-file")
	f.StringVar(&s.peerCA, "peer-ca-file", "", "PEM certificate of the authority that issued the nodes' certificates (clawd ca init)")
	f.StringVar(&s.adminKeyFile, "admin-key-file", "",
		"file with an API key, or its hash (clawd key hash), that has the role admin on this node; reloaded on SIGHUP")
	f.StringVar(&s.tlsCert, "tls-cert-file", "", "PEM certificate chain of http-addr; reloaded when it changes and on SIGHUP")
	f.StringVar(&s.tlsKey, "tls-key-file", "", "PEM private key of tls-cert-file")
	f.StringVar(&s.tlsCA, "tls-client-ca-file", "", "PEM certificate authorities; clients must present a certificate from one of them")
	f.StringVar(&s.tlsMode, "tls", "", "off: a load balancer terminates TLS, so http-addr may listen beyond loopback without it")
	f.BoolVar(&s.insecure, "insecure", false, "listen beyond loopback although callers are not authenticated")

	f.BoolVar(&s.strictAuth, "strict-auth", false,
		"return 503 while the node has no contact with most members, because keys may have been revoked")
	f.BoolVar(&s.openMetrics, "open-metrics", false, "serve /metrics without an API key")

	f.Var(&s.policy, "default-policy", "limit of agents without a matching policy: 1000/1h, or capacity=…,refill_rate=…,interval_seconds=…")
	f.BoolVar(&s.console, "console", true, "serve the web console at /ui/")
	f.BoolVar(&s.legacy, "legacy-headers", false, "add the headers X-RateLimit-* and retry-after-ms to decisions")
	f.IntVar(&s.topAgents, "top-agents", d.TopAgents,
		"number of agents with a series of their own in openclaw_tokens_used_total; the others share 'other'; 0 disables the metric")

	f.StringVar(&s.webhookURL, "webhook-url", "", "URL that receives the warnings of limits (warn_at) as signed POST requests")
	f.StringVar(&s.webhookSecretFile, "webhook-secret-file", "",
		"file with the base64 key (at least 24 bytes) that signs requests to webhook-url")
	f.BoolVar(&s.webhookPrivate, "webhook-allow-private", false, "let webhook-url lead to a loopback or private address")

	f.StringVar(&s.refillModel, "refill-model", "", "`.tflite` file with a dense network that adds a forecast for pools (default: none)")

	f.DurationVar(&s.flush, "flush-interval", d.FlushInterval,
		"interval at which changed rows are written to disk and sent to peers; a crash loses about this much")
	f.DurationVar(&s.pull, "pull-interval", d.PullInterval, "interval at which the node fetches missed rows from a random peer")
	f.DurationVar(&s.probe, "gossip-probe-interval", d.GossipProbeInterval,
		"interval of the probes that detect failed members")
	f.DurationVar(&s.audit, "audit-interval", d.AuditInterval, "interval of the consistency check with a peer")
	f.DurationVar(&s.auditLogAge, "audit-log-age", 0, "age at which entries of the audit log are deleted; 0 keeps them until newer ones displace them")
	f.DurationVar(&s.denialsAge, "denials-age", d.DenialsAge, "time for which past denials are kept, at most 7 days")
	f.DurationVar(&s.drain, "drain-timeout", d.DrainTimeout, "time limit for a graceful stop; a second signal stops at once")
	f.DurationVar(&s.wait, "sync-wait", d.SyncWait, "time to wait for an answer of known peers before the node becomes ready without them")

	f.IntVar(&s.peerRows, "peer-rows-per-second", int(d.PeerRows),
		"rows per second that one peer may push; this node pulls the others at its own rate")
	f.IntVar(&s.maxConns, "max-connections", d.MaxConnections,
		"maximum number of client connections (at most half of the file descriptor limit); further connections receive 503")
	f.IntVar(&s.maxConnsAddr, "max-connections-per-address", 0,
		"maximum number of connections from one IP address or IPv6 /64 (default: half of max-connections)")
	f.IntVar(&s.maxWatchers, "max-watchers", d.MaxWatchers, "maximum number of open change streams; further ones receive 503")
	f.Var(&s.maxHeld, "max-held-bytes",
		"memory for large requests and responses in progress; further ones receive 503; one tenant can use half of it")
	f.Var(&s.maxHeader, "max-header-bytes", "maximum size of the request headers; larger ones receive 431")
	f.DurationVar(&s.headerTime, "header-timeout", d.Patience.Header,
		"time limit for receiving the request headers, including the TLS handshake")
	f.DurationVar(&s.bodyTime, "body-timeout", d.Patience.Body, "time limit for receiving the request body")
	f.DurationVar(&s.answerTime, "answer-timeout", d.Patience.Answer, "time limit for sending a response, or one part of a stream")
	f.DurationVar(&s.idle, "idle-timeout", d.Patience.Idle, "time limit for a connection without requests")

	f.IntVar(&s.hotAgents, "hot-agents", d.HotAgents, "maximum number of buckets in memory")
	f.Var(&s.cache, "cache-size", "size of the block cache of the store")
	f.Var(&s.headroom, "heap-headroom", "garbage that accumulates before a collection; 0, or the variable GOGC, selects Go's own rule")
	f.BoolVar(&s.startAlone, "start-alone", false, "let an empty node begin a new cluster although an address of --join is silent")
	f.BoolVar(&s.autoRebuild, "auto-rebuild", false, "move a corrupt store aside and load all data from a peer")

	registerBackups(f, &s.backups)

	f.StringVar(&s.logLevel, "log-level", "info", "debug, info, warn or error")
	f.Float64Var(&s.accessLog, "access-log", 0,
		"fraction of successful requests to log, 0 to 1; above 0, all denied and failed requests are logged, too")
	f.StringVar(&s.otlp, "otlp-endpoint", "", "URL of an OTLP/HTTP collector for the traces of callers, such as http://127.0.0.1:4318")
	f.StringVar(&s.logFormat, "log-format", "", "json or text (default: text on a terminal, else json)")
}

// options converts settings to node.Options. It returns all errors together, so that `config
// check` can show them at once.
func (s *settings) options() (node.Options, error) {
	wordsErr := errors.Join(s.checkTLS(), s.checkFormat(), s.role.check())
	o := node.Options{
		Name:            s.name,
		Edge:            s.role.options(),
		DataDir:         s.dataDir,
		HTTPAddr:        s.http,
		PeerAddr:        s.peer,
		GossipAddr:      s.gossip,
		AdminAddr:       s.admin,
		Gateways:        s.gateways,
		AdvertiseHTTP:   s.advHTTP,
		AdvertisePeer:   s.advPeer,
		AdvertiseGossip: s.advGossip,
		Join:            s.join,
		Cluster:         s.cluster,
		AllowedHosts:    s.allowedHosts,
		Insecure:        s.insecure,
		StrictAuth:      s.strictAuth,
		TLS:             node.TLSFiles{Cert: s.tlsCert, Key: s.tlsKey, ClientCA: s.tlsCA},
		TLSElsewhere:    s.tlsMode == "off",
		PeerTLS:         node.TLSFiles{Cert: s.peerCert, Key: s.peerKey, ClientCA: s.peerCA},
		AdminKeyFile:    s.adminKeyFile,
		OpenMetrics:     s.openMetrics,
		DefaultPolicy:   s.policy.policy,
		TopAgents:       s.topAgents,
		NoConsole:       !s.console,
		LegacyHeaders:   s.legacy,
		AccessLog:       s.accessLog,
		OTLPEndpoint:    s.otlp,
		RefillModel:     s.refillModel,
		FlushInterval:   s.flush,
		PullInterval:    s.pull,
		AuditInterval:   s.audit,
		AuditLogAge:     s.auditLogAge,
		DenialsAge:      s.denialsAge,

		GossipProbeInterval: s.probe,

		DrainTimeout:   s.drain,
		SyncWait:       s.wait,
		HotAgents:      s.hotAgents,
		PeerRows:       int64(s.peerRows),
		CacheBytes:     int64(s.cache),
		HeapHeadroom:   int64(s.headroom),
		Backups:        s.backups,
		AutoRebuild:    s.autoRebuild,
		StartAlone:     s.startAlone,
		MaxConnections: s.maxConns,
		MaxWatchers:    s.maxWatchers,
		MaxHeldBytes:   int64(s.maxHeld),
		Patience: node.Patience{
			Header: s.headerTime, Body: s.bodyTime, Answer: s.answerTime, Idle: s.idle, HeaderBytes: int(s.maxHeader),
		},
		MaxConnectionsPerAddress: s.maxConnsAddr,
	}
	if s.topAgents == 0 {
		o.TopAgents = -1 // 0 would select the default of package node
	}
	if s.headroom == 0 {
		o.HeapHeadroom = -1
	}
	if o.DefaultPolicy.Name == "" {
		o.DefaultPolicy.Name = node.SeedPolicy().Name
	}
	key, keyErr := readGossipKey(s.gossipKeyFile)
	o.GossipKey = key
	secret, secretErr := readPeerSecret(s.peerSecretFile)
	o.PeerSecret = secret
	webhookErr := s.addWebhook(&o)
	_, levelErr := s.level()
	return o, errors.Join(s.checkZeros(), keyErr, secretErr, webhookErr, wordsErr, levelErr, s.checkPorts(), validate(o))
}

// addWebhook reads the secret of the webhook. Package node checks its form.
func (s *settings) addWebhook(o *node.Options) (err error) {
	if s.webhookSecretFile != "" {
		if o.Webhook.Secret, err = textfile.ReadValue(s.webhookSecretFile); err != nil {
			return fmt.Errorf("webhook secret file: %w", err)
		}
	}
	o.Webhook.URL, o.Webhook.AllowPrivate = s.webhookURL, s.webhookPrivate
	return nil
}

// checkPorts finds listeners with the same address. The system's error "address in use" would
// not say that this process uses it.
func (s *settings) checkPorts() error {
	var errs []error
	taken := map[string]string{}
	listeners := [][2]string{{"http-addr", s.http}, {"peer-addr", s.peer}, {"gossip-addr", s.gossip}, {"admin-addr", s.admin}}
	for _, l := range append(listeners, gatewayAddrs(&s.gateways)...) {
		name, addr := l[0], l[1]
		if _, port, err := net.SplitHostPort(addr); err != nil || port == "0" {
			continue
		}
		if other := taken[addr]; other != "" {
			errs = append(errs, fmt.Errorf("%s and %s are both %s: use different ports", other, name, addr))
		}
		taken[addr] = name
	}
	return errors.Join(errs...)
}

// checkZeros rejects zero values for which package node would use the default.
func (s *settings) checkZeros() error {
	var errs []error
	for name, n := range map[string]int64{
		"flush-interval": int64(s.flush), "pull-interval": int64(s.pull), "audit-interval": int64(s.audit),
		"gossip-probe-interval": int64(s.probe),
		"drain-timeout":         int64(s.drain), "sync-wait": int64(s.wait),
		"header-timeout": int64(s.headerTime), "body-timeout": int64(s.bodyTime), "answer-timeout": int64(s.answerTime),
		"idle-timeout": int64(s.idle),
		"hot-agents":   int64(s.hotAgents), "cache-size": int64(s.cache), "max-connections": int64(s.maxConns),
		"max-watchers":   int64(s.maxWatchers),
		"max-held-bytes": int64(s.maxHeld), "max-header-bytes": int64(s.maxHeader),
		"backup-interval": int64(s.backups.Interval), "backup-retention": int64(s.backups.Retention),
		"restore-max-age": int64(s.backups.RestoreMaxAge),
	} {
		if n == 0 {
			errs = append(errs, fmt.Errorf("%s must not be 0", name))
		}
	}
	for name, empty := range map[string]bool{
		"data-dir": s.dataDir == "", "http-addr": s.http == "", "peer-addr": s.peer == "",
		"gossip-addr": s.gossip == "", "cluster": s.cluster == "", "default-policy": s.policy.String() == "",
	} {
		if empty {
			errs = append(errs, fmt.Errorf("%s must not be empty", name))
		}
	}
	return sorted(errs)
}

// validate removes the prefix of package node from its errors.
func validate(o node.Options) error {
	var errs []error
	if all, ok := o.Validate().(interface{ Unwrap() []error }); ok {
		for _, complaint := range all.Unwrap() {
			errs = append(errs, errkind.Cause(complaint, node.ErrInvalidOptions))
		}
	}
	return errors.Join(errs...)
}

// readGossipKey reads a base64 key. Package node checks its length.
func readGossipKey(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	text, err := textfile.ReadValue(path)
	if err != nil {
		return nil, fmt.Errorf("gossip key file: %w", err)
	}
	key, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(key) == 0 {
		return nil, fmt.Errorf("gossip key file %s: want the base64 form of 16, 24 or 32 bytes, as 'openssl rand -base64 32' prints it", path)
	}
	return key, nil
}

// readPeerSecret reads a secret. Package node checks its length.
func readPeerSecret(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	secret, err := textfile.ReadSecret(path)
	if err != nil {
		return nil, fmt.Errorf("peer secret file: %w", err)
	}
	if len(secret) == 0 {
		return nil, fmt.Errorf("peer secret file %s is empty: want 32 bytes or more, as 'openssl rand -base64 32' prints them", path)
	}
	return secret, nil
}

func (s *settings) checkTLS() error { return oneOf("tls", &s.tlsMode, "off") }

// oneOf checks an optional keyword, and converts it to lower case.
func oneOf(name string, value *string, words ...string) error {
	word, ok := literal.Word(*value, words...)
	if !ok && *value != "" {
		return fmt.Errorf("%s is %q: want %s or no value", name, *value, strings.Join(words, ", "))
	}
	*value = word
	return nil
}

func (s *settings) level() (slog.Level, error) {
	switch strings.ToLower(strings.TrimSpace(s.logLevel)) {
	case "debug":
		return slog.LevelDebug, nil
	case "info":
		return slog.LevelInfo, nil
	case "warn", "warning":
		return slog.LevelWarn, nil
	case "error":
		return slog.LevelError, nil
	}
	return 0, fmt.Errorf("log-level %q: want debug, info, warn or error", s.logLevel)
}

func (s *settings) checkFormat() error { return oneOf("log-format", &s.logFormat, "json", "text") }

// sorted joins errors in alphabetical order, because maps have no order.
func sorted(errs []error) error {
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(errs...)
}

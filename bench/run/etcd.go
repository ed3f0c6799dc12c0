package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/process"
)

const etcdVersion = "3.4.16"

// clusterCall builds the request for a key.
type clusterCall func(ctx context.Context, url, key string) (*http.Request, error)

// storeCluster is three servers of a store.
type storeCluster struct {
	label  string
	urls   []string
	procs  []*process.Process
	client *http.Client
	grpc   bool
}

// replicatedStore compares three nodes with three members of etcd.
func replicatedStore(ctx context.Context, b *bench) (s section, err error) {
	s.head("operation", "server", "operations/s", "CPU µs/operation")
	err = b.storeBesideEtcd(ctx, &s)
	return s, err
}

func (b *bench) storeBesideEtcd(ctx context.Context, s *section) error {
	nodes, err := b.startNodes(ctx, 3)
	if err != nil {
		return err
	}
	if err := converge(ctx, nodes); err != nil {
		return err
	}
	clawd := &storeCluster{label: "clawd", client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: redisConnections}}}
	for _, n := range nodes {
		clawd.urls, clawd.procs = append(clawd.urls, n.url), append(clawd.procs, n.proc)
	}
	etcd, err := b.startEtcd(ctx)
	if err != nil {
		return err
	}
	keys := keysPerAgent * b.agents
	put, read := restCall(http.MethodPut, "?replicas=majority"), restCall(http.MethodGet, "")
	if err := errors.Join(clawd.fill(ctx, put, keys), etcd.fill(ctx, etcdPut, keys)); err != nil {
		return err
	}
	rest := func(method string) []string {
		return []string{"clawd_http_requests_total{", `route="/v1/kv/{key}"`, `method="` + method + `"`}
	}
	grpc := func(method string) []string {
		return []string{"grpc_server_handled_total{", `grpc_method="` + method + `"`}
	}
	rows := []struct {
		operation string
		cluster   *storeCluster
		call      clusterCall
		series    []string
	}{
		{"write to a majority", etcd, etcdPut, grpc("Put")},
		{"write to a majority", clawd, put, rest("PUT")},
		{"conditional write to a majority", etcd, etcdCreate, grpc("Txn")},
		{"conditional write to a majority", clawd, restCreate, rest("PUT")},
		{"write to one disk", clawd, restCall(http.MethodPut, ""), rest("PUT")},
		{"local read", etcd, etcdRange, grpc("Range")},
		{"local read", clawd, read, rest("GET")},
	}
	var targets []*target
	for _, row := range rows {
		c := row.cluster
		t := &target{name: c.label + ", " + row.operation, procs: c.procs, answered: sumOf(c.urls, row.series...), load: b.spread()}
		t.load.connections = redisConnections
		t.load.instead = func(ctx context.Context, l wrkLoad, _ string) (wrkResult, error) {
			end := time.Now().Add(l.duration)
			return c.send(ctx, row.call, keys, func(int) bool { return time.Now().Before(end) })
		}
		targets = append(targets, t)
	}
	r, err := b.rounds(ctx, targets, b.options.rounds)
	if err != nil {
		return err
	}
	for i, row := range rows {
		name := targets[i].name
		s.storeRow(row.operation, row.cluster.label, r.median(name, sample.perSecond), r.median(name, sample.cpuPerRequest))
	}
	s.Setup = fmt.Sprintf("Three nodes have %d keys. The calls are spread over all nodes by a client in Go, over REST for clawd and over gRPC for etcd. "+
		"The CPU time is that of all nodes. etcd also orders all writes, and clawd does not. %s.", keys, r)
	const majority = "clawd, write to a majority"
	const conditional = ", conditional write to a majority"
	s.Goals = append(s.Goals,
		goal.AtMost("CPU of a write to a majority ÷ to one disk", median(r.ratios(majority, "clawd, write to one disk", sample.cpuPerRequest)), 1.5, "%.2f"),
		goal.AtLeast("conditional writes to a majority per second ÷ etcd",
			median(r.ratios("clawd"+conditional, etcd.label+conditional, sample.perSecond)), 1, "%.2f"),
		goal.AtLeast("writes to a majority per second ÷ etcd", median(r.ratios(majority, etcd.label+", write to a majority", sample.perSecond)), 1, "%.2f"))
	return nil
}

// startEtcd starts three members with the default settings, and waits until they have a leader.
func (b *bench) startEtcd(ctx context.Context) (*storeCluster, error) {
	path, err := exec.CommandContext(ctx, "tools/conda-tool.sh", "etcd", "etcd", etcdVersion).Output()
	if err != nil {
		return nil, fmt.Errorf("install etcd: %w", err)
	}
	program := strings.TrimSpace(string(path))
	version, err := exec.CommandContext(ctx, program, "--version").Output()
	if err != nil {
		return nil, err
	}
	first, _, _ := strings.Cut(string(version), "\n")
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	c := &storeCluster{label: strings.Replace(first, " Version:", "", 1), client: &http.Client{Transport: transport}, grpc: true}
	var addrs [6]string
	for i := range addrs {
		if addrs[i], err = process.FreeAddr(); err != nil {
			return nil, err
		}
	}
	members := fmt.Sprintf("e0=http://%s,e1=http://%s,e2=http://%s", addrs[3], addrs[4], addrs[5])
	for i := range 3 {
		clients, peers := "http://"+addrs[i], "http://"+addrs[3+i]
		p, err := b.start("etcd", "env", "-i", program, "--name", fmt.Sprint("e", i), "--data-dir", b.dir("etcd"), "--initial-cluster", members,
			"--listen-client-urls", clients, "--advertise-client-urls", clients, "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers)
		if err != nil {
			return nil, err
		}
		c.urls, c.procs = append(c.urls, clients), append(c.procs, p)
	}
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for i, url := range c.urls {
		if err := listens(ctx, c.procs[i], addrs[i]); err != nil {
			return nil, err
		}
		if _, err := get(ctx, url+"/version"); err != nil { // a member answers when it has joined
			return nil, err
		}
	}
	return c, nil
}

func restCall(method, query string) clusterCall {
	return func(ctx context.Context, url, key string) (*http.Request, error) {
		var body io.Reader
		if method == http.MethodPut {
			body = strings.NewReader(storedValue)
		}
		return http.NewRequestWithContext(ctx, method, url+"/v1/kv/"+key+query, body)
	}
}

// The tags of the protobuf fields: the key of both requests, the value of a PutRequest, and "serializable" of a RangeRequest.
const keyTag, valueTag, serializableTag = 1<<3 | 2, 2<<3 | 2, 7 << 3

func etcdPut(ctx context.Context, url, key string) (*http.Request, error) {
	return grpcCall(ctx, url+"/etcdserverpb.KV/Put", appendField(appendField(nil, keyTag, key), valueTag, storedValue))
}

// newKey returns a key that no store has, so that each conditional write wins.
func newKey() string { return fmt.Sprintf("job%016x", rand.Uint64()) }

func restCreate(ctx context.Context, url, _ string) (*http.Request, error) {
	req, err := restCall(http.MethodPut, "?replicas=majority")(ctx, url, newKey())
	if err == nil {
		req.Header.Set("If-None-Match", "*")
	}
	return req, err
}

// etcdCreate is a transaction that puts a key if its version is 0, which is the default of a Compare.
func etcdCreate(ctx context.Context, url, _ string) (*http.Request, error) {
	const compareTag, successTag, comparedKeyTag, putTag = 1<<3 | 2, 2<<3 | 2, 3<<3 | 2, 2<<3 | 2
	key := newKey()
	compare := appendField(nil, comparedKeyTag, key)
	put := appendField(nil, putTag, string(appendField(appendField(nil, keyTag, key), valueTag, storedValue)))
	return grpcCall(ctx, url+"/etcdserverpb.KV/Txn", appendField(appendField(nil, compareTag, string(compare)), successTag, string(put)))
}

func etcdRange(ctx context.Context, url, key string) (*http.Request, error) {
	return grpcCall(ctx, url+"/etcdserverpb.KV/Range", append(appendField(nil, keyTag, key), serializableTag, 1))
}

func appendField(b []byte, tag byte, text string) []byte {
	return append(binary.AppendUvarint(append(b, tag), uint64(len(text))), text...)
}

func grpcCall(ctx context.Context, url string, message []byte) (*http.Request, error) {
	frame := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(frame))
	if err == nil {
		req.Header.Set("Content-Type", "application/grpc")
	}
	return req, err
}

// fill stores each key once.
func (c *storeCluster) fill(ctx context.Context, put clusterCall, keys int) error {
	_, err := c.send(ctx, put, keys, func(sent int) bool { return sent < keys })
	return err
}

// send calls the servers in a closed loop while more reports true. It measures no latencies.
func (c *storeCluster) send(ctx context.Context, call clusterCall, keys int, more func(sent int) bool) (wrkResult, error) {
	const stride = 61_813 // a prime, so that all keys are met in an order without locality
	var next, answered atomic.Int64
	var errs [redisConnections]error
	var group sync.WaitGroup
	began := time.Now()
	for i := range errs {
		group.Go(func() {
			for errs[i] == nil {
				sent := int(next.Add(1) - 1)
				if !more(sent) {
					return
				}
				errs[i] = c.call(ctx, call, c.urls[i%len(c.urls)], fmt.Sprintf("%s%012d", keyPrefix, sent*stride%keys))
				answered.Add(1)
			}
		})
	}
	group.Wait()
	return wrkResult{Requests: uint64(answered.Load()), DurationUS: uint64(time.Since(began).Microseconds())}, cmp.Or(errs[:]...)
}

// call makes one call. The response to a read must have the value.
func (c *storeCluster) call(ctx context.Context, call clusterCall, url, key string) error {
	req, err := call(ctx, url, key)
	if err != nil {
		return err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	n, err := io.Copy(io.Discard, resp.Body)
	reads := req.Method == http.MethodGet || strings.HasSuffix(req.URL.Path, "/Range")
	if err == nil && (resp.StatusCode/100 != 2 || c.grpc && resp.Trailer.Get("Grpc-Status") != "0" || reads && n < valueBytes) {
		err = fmt.Errorf("%s %s: %s with %d bytes, %v", req.Method, req.URL, resp.Status, n, resp.Trailer)
	}
	return err
}

package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/netns"
	"github.com/openclaw/clawd/test/process"
)

const gubernatorVersion = "v2.21.0"

// limitSeconds is the interval of all limits. Nothing refills noticeably during a trial, so fixed
// windows and token buckets must give the same answers.
const limitSeconds = 24 * 3600

// limiter is a rate limiter that a service on each of three hosts asks.
type limiter struct {
	label string
	procs []*process.Process
	addr  string // as each host sees it
	// ask sends one call of a user, whose limit is a number of calls.
	ask func(c *bufio.ReadWriter, user string, limit int) (allowed bool, err error)
}

func post(c *bufio.ReadWriter, path, body string) (status int, answer []byte, err error) {
	fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
	if err := c.Flush(); err != nil {
		return 0, nil, err
	}
	resp, err := http.ReadResponse(c.Reader, nil)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	answer, err = io.ReadAll(resp.Body)
	return resp.StatusCode, answer, err
}

// clawdOn starts a node on each host, and returns the cluster in both modes.
func (b *bench) clawdOn(ctx context.Context, hosts []*netns.Host) (modes []*limiter, err error) {
	f := cluster.New(b.clawd, b.dir("cluster"))
	var procs []*process.Process
	for _, h := range hosts {
		n, err := f.AddOn(h)
		if err != nil {
			return nil, err
		}
		if err := n.Start(ctx); err != nil {
			return nil, err
		}
		procs = append(procs, n.Process())
		b.started = append(b.started, n.Process())
	}
	for _, mode := range []string{"default", "strict"} {
		for _, limit := range []int64{smallLimit, mediumLimit, largeLimit} {
			name := fmt.Sprint(mode, limit)
			p := client.Policy{Name: name, Match: name + "-*", Capacity: limit}
			p.RefillRate = ratelimit.Whole(limit)
			p.IntervalSeconds = ratelimit.Whole(limitSeconds)
			if mode == "strict" {
				p.Mode = ratelimit.ModeStrict
			}
			if _, err := f.Nodes()[0].Client.Policies.Put(ctx, p); err != nil {
				return nil, err
			}
		}
		ask := func(c *bufio.ReadWriter, user string, limit int) (bool, error) {
			status, answer, err := post(c, fmt.Sprintf("/v1/agents/%s%d-%s/consume", mode, limit, user), `{"tokens":1}`)
			if err == nil && status != http.StatusOK && status != http.StatusTooManyRequests {
				err = fmt.Errorf("clawd answers %d: %s", status, answer)
			}
			return status == http.StatusOK, err
		}
		modes = append(modes, &limiter{label: "clawd, " + mode, procs: procs, addr: f.Nodes()[0].HTTP, ask: ask})
	}
	_, err = cluster.Converged(ctx, f.Nodes()...)
	return modes, err
}

// startOn is start in the network of a host.
func (b *bench) startOn(h *netns.Host, argv ...string) (*process.Process, error) {
	p, err := h.Start(process.Command{Argv: argv, Log: b.dir(h.Name) + ".log"})
	if err == nil {
		b.started = append(b.started, p)
	}
	return p, err
}

func installGubernator(ctx context.Context) (string, error) {
	install := exec.CommandContext(ctx, "tools/tool.sh", "gubernator", "github.com/gubernator-io/gubernator/v2/cmd/gubernator", gubernatorVersion)
	install.Env = append(os.Environ(), "GOTOOLCHAIN=auto") // it may need a newer Go than clawd
	install.Stderr = os.Stderr
	path, err := install.Output()
	return strings.TrimSpace(string(path)), err
}

// gubernatorOn starts Gubernator on each host, and returns the cluster in both modes. It exports no
// traces, and has its default settings otherwise.
func (b *bench) gubernatorOn(ctx context.Context, program string, hosts []*netns.Host) (modes []*limiter, err error) {
	const addr = "127.0.0.1:1050"
	var procs []*process.Process
	for _, h := range hosts {
		grpc := net.JoinHostPort(h.Addr.String(), "1051")
		gossip := net.JoinHostPort(h.Addr.String(), "1052")
		p, err := b.startOn(h, "env", "-i", "OTEL_TRACES_EXPORTER=none", "OTEL_TRACES_SAMPLER=always_off",
			"GUBER_HTTP_ADDRESS="+addr, "GUBER_GRPC_ADDRESS="+grpc, "GUBER_ADVERTISE_ADDRESS="+grpc,
			"GUBER_MEMBERLIST_NODE_NAME="+h.Name, "GUBER_MEMBERLIST_ADDRESS="+gossip, "GUBER_MEMBERLIST_BIND_ADDRESS="+gossip,
			"GUBER_MEMBERLIST_KNOWN_NODES="+net.JoinHostPort(hosts[0].Addr.String(), "1052"), program)
		if err != nil {
			return nil, err
		}
		procs = append(procs, p)
		// Gubernator can miss a peer that joins at the same time as another one.
		for i, started := range hosts[:len(procs)] {
			if err := cluster.Until(ctx, func(ctx context.Context) error { return knowsPeers(ctx, started, addr, len(procs)) }); err != nil {
				return nil, fmt.Errorf("%w\n%s", err, procs[i].Log())
			}
		}
	}
	for _, mode := range [][2]string{{"forwarding", "BATCHING"}, {"GLOBAL", "GLOBAL"}} {
		ask := func(c *bufio.ReadWriter, user string, limit int) (bool, error) {
			_, answer, err := post(c, "/v1/GetRateLimits", fmt.Sprintf(
				`{"requests":[{"name":%q,"unique_key":%q,"hits":1,"limit":%d,"duration":%d,"behavior":%q}]}`,
				mode[0], user, limit, 1000*limitSeconds, mode[1]))
			if err == nil && !bytes.Contains(answer, []byte(`"error":""`)) {
				err = fmt.Errorf("gubernator answers %s", answer)
			}
			return bytes.Contains(answer, []byte("UNDER_LIMIT")), err
		}
		modes = append(modes, &limiter{label: "Gubernator, " + mode[0], procs: procs, addr: addr, ask: ask})
	}
	return modes, nil
}

func knowsPeers(ctx context.Context, h *netns.Host, addr string, count int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/v1/HealthCheck", nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DialContext: h.Dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	health, err := io.ReadAll(resp.Body)
	if err == nil && !bytes.Contains(health, fmt.Appendf(nil, `"peer_count":%d`, count)) {
		err = fmt.Errorf("gubernator reports %s", health)
	}
	return err
}

// windowScript is the usual fixed window for Redis.
const windowScript = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end return n"

// redisOn starts one Redis, which the other hosts reach over the network.
func (b *bench) redisOn(h *netns.Host) (*limiter, error) {
	p, err := b.startOn(h, "redis-server", "--bind", h.Addr.String(), "--protected-mode", "no", "--save", "")
	ask := func(c *bufio.ReadWriter, user string, limit int) (bool, error) {
		fmt.Fprintf(c, "EVAL %q 1 %s %d\r\n", windowScript, user, limitSeconds)
		if err := c.Flush(); err != nil {
			return false, err
		}
		var count int
		_, err := fmt.Fscanf(c, ":%d\n", &count)
		return count <= limit, err
	}
	return &limiter{label: "one Redis", procs: []*process.Process{p}, addr: net.JoinHostPort(h.Addr.String(), "6379"), ask: ask}, err
}

//go:build system

package gateways

import (
	"archive/zip"
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/test/process"
)

// redisAndClawd returns the servers for three instances of an application: one Redis for all, and a node of a cluster for each.
func redisAndClawd(t *testing.T) map[string][]string {
	t.Helper()
	redis := startRealRedis(t)
	return map[string][]string{"Redis": {redis, redis, redis}, "three nodes": startRedisNodes(t, 3)}
}

func TestLockSessionAndCacheLibraries(t *testing.T) {
	t.Parallel()
	tools, servers := installRedisTools(t), redisAndClawd(t)
	node, python := []string{"node", tools + "/uses.mjs"}, []string{tools + "/python/bin/python", "clients/uses.py"}
	const (
		redlock  = `{"one owner":1000,"several owners":0,"no owner":0,"taken again":1000}`
		sessions = `{"logins":50,"logouts":50}`
		cache    = `{"cached": 1200, "added": [true, false, false], "left at the cleaner": 0, "left": 0}`
	)
	for i, use := range []struct {
		name    string
		program []string
		want    string
		oneNode bool // all instances use the same node, as the guide says for sessions
	}{
		{name: "redlock-4", program: node, want: redlock},
		{name: "redlock-5", program: node, want: redlock},
		{name: "redis-py-lock", program: python, want: `{"one owner": 100, "taken again": 100}`},
		{name: "connect-redis", program: node, want: sessions, oneNode: true},
		{name: "connect-redis-later", program: node, want: sessions},
		{name: "django", program: python, want: cache},
		{name: "django-redis", program: python, want: cache},
	} {
		for server, addrs := range servers {
			t.Run(use.name+"/"+server, func(t *testing.T) {
				args := []string{use.program[1], use.name}
				for _, addr := range addrs {
					if use.oneNode {
						addr = addrs[0]
					}
					args = append(args, fmt.Sprintf("redis://:%s@%s/%d", adminKey, addr, 1+i))
				}
				if got := run(t, use.program[0], args...); got != use.want {
					t.Errorf("got %s, want %s", got, use.want)
				}
			})
		}
	}
}

// The script of Spring Cloud Gateway reads the tokens of a bucket, and writes back what is left.
func TestATokenBucketThatOverwritesItsStateIsExact(t *testing.T) {
	t.Parallel()
	jar, err := zip.OpenReader(installRedisTools(t) + "/spring-cloud-gateway-server.jar")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = jar.Close() }()
	script, err := fs.ReadFile(jar, "META-INF/scripts/request_rate_limiter.lua")
	if err != nil {
		t.Fatal(err)
	}
	// The bucket has 20 calls, and takes an hour to gain another one.
	const rate, capacity, cost, calls = "1", "72000", "3600", 20
	const key = "request_rate_limiter.{ada}."
	call := []string{"EVAL", string(script), "2", key + "tokens", key + "timestamp", rate, capacity, "", cost}
	for server, addrs := range redisAndClawd(t) {
		var allowed atomic.Int64
		var instances sync.WaitGroup
		for _, addr := range addrs {
			c := connectRedis(t, addr)
			instances.Go(func() {
				for range calls {
					switch reply := c.do(call...).(type) {
					case []any:
						allowed.Add(reply[0].(int64))
					default:
						t.Errorf("%s: %v", server, reply)
					}
				}
			})
		}
		instances.Wait()
		if allowed.Load() != calls {
			t.Errorf("%s has allowed %d calls, want %d", server, allowed.Load(), calls)
		}
	}
}

func TestMonitoringTools(t *testing.T) {
	t.Parallel()
	for server, addrs := range redisAndClawd(t) {
		t.Run(server, func(t *testing.T) {
			c := connectRedis(t, addrs[0])
			c.pipeline([][]string{{"DEL", "joined"}, {"SET", "a", "x"}, {"SELECT", "2"}, {"INCR", "n"}, {"SET", "b", "x", "EX", "3600"}})
			awaitExporter(t, addrs[0], `redis_up 1`, `redis_db_keys{db="db0"} 1`, `redis_db_keys{db="db2"} 2`, `redis_db_keys_expiring{db="db2"} 1`,
				`redis_memory_used_bytes [1-9].*`, `redis_connected_clients [1-9]`, `redis_commands_processed_total [1-9]\d*`)

			// The columns are keys, memory, clients, blocked clients, commands and connections.
			want := regexp.MustCompile(`^3 +[\d.]+[KM] +[1-9] +0 +[1-9]\d* \(\+0\) +[1-9]\d* *$`)
			if row := firstRowOfStat(t, addrs[0]); !want.MatchString(row) {
				t.Errorf("redis-cli --stat shows %q", row)
			}
		})
	}
}

// awaitExporter starts redis_exporter, and waits until it has a line for each expression.
func awaitExporter(t *testing.T, addr string, lines ...string) {
	t.Helper()
	listen, err := process.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "prometheus-redis-exporter", "-redis.addr", addr, "-redis.password", adminKey, "-web.listen-address", listen)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context kills it
	awaitRedis(t, func() string {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listen+"/metrics", http.NoBody)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err.Error()
		}
		defer func() { _ = response.Body.Close() }()
		metrics, _ := io.ReadAll(response.Body)
		for _, line := range lines {
			if !regexp.MustCompile(`(?m)^` + line + `$`).Match(metrics) {
				return "the exporter has no line " + strconv.Quote(line)
			}
		}
		return ""
	})
}

func firstRowOfStat(t *testing.T, addr string) string {
	t.Helper()
	host, port, _ := net.SplitHostPort(addr)
	// Without stdbuf, redis-cli keeps its rows in a buffer, because its output is no terminal.
	cmd := exec.CommandContext(t.Context(), "stdbuf", "-oL", "redis-cli", "-h", host, "-p", port, "--no-auth-warning", "-a", adminKey, "--stat")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context kills it
	rows := bufio.NewScanner(out)
	for rows.Scan() {
		if isHeading := strings.HasPrefix(rows.Text(), "---") || strings.HasPrefix(rows.Text(), "keys"); !isHeading {
			return rows.Text()
		}
	}
	return "nothing"
}

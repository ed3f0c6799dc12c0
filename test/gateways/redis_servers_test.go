//go:build system

package gateways

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/test/process"
)

// redisTools returns the directory of the client libraries. It also installs Redis.
var redisTools = sync.OnceValues(func() (string, error) {
	cmd := exec.Command("clients/install.sh")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err
})

func installRedisTools(t *testing.T) string {
	t.Helper()
	dir, err := redisTools()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// awaitRedis polls until a condition holds. check returns what is wrong, or nothing.
func awaitRedis(t *testing.T, check func() string) {
	t.Helper()
	deadline, tick := time.Now().Add(patience), time.Tick(20*time.Millisecond)
	for wrong := check(); wrong != ""; wrong = check() {
		if (<-tick).After(deadline) {
			t.Fatal(wrong)
		}
	}
}

// startRealRedis starts Redis with adminKey as its password, and returns its address.
func startRealRedis(t *testing.T) string {
	t.Helper()
	installRedisTools(t)
	addr, err := process.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.CommandContext(t.Context(), "redis-server", "--bind", host, "--port", port, "--save", "", "--dir", t.TempDir(),
		"--requirepass", adminKey)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context kills it
	awaitRedis(t, func() string {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			return err.Error()
		}
		_ = c.Close()
		return ""
	})
	return addr
}

// startRedisNode starts a node with a listener for clients of Redis.
func startRedisNode(t *testing.T, o node.Options) *node.Node {
	t.Helper()
	const free = "127.0.0.1:0"
	o.DataDir, o.AdminKeyFile = t.TempDir(), filepath.Join(t.TempDir(), "admin.key")
	o.HTTPAddr, o.PeerAddr, o.GossipAddr, o.Gateways.Redis = free, free, free, free
	if err := os.WriteFile(o.AdminKeyFile, []byte(adminKey), 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := node.Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	<-n.Ready()
	return n
}

// startRedisEdge starts a full node and an edge node, and returns the address of the edge node for clients of Redis.
func startRedisEdge(t *testing.T) string {
	t.Helper()
	secret := []byte("the secret of the nodes of this test")
	full := startRedisNode(t, node.Options{Name: "full", PeerSecret: secret})
	o := node.Options{Name: "edge", PeerSecret: secret, Join: []string{full.GossipAddr()}, Edge: node.EdgeOptions{Enabled: true}}
	return startRedisNode(t, o).Gateways().Redis
}

// startRedisNodes starts a cluster, and returns the addresses for clients of Redis.
func startRedisNodes(t *testing.T, count int) (addrs []string) {
	t.Helper()
	var join []string
	for i := range count {
		asInTheGuide := node.Gateways{RedisDurability: node.RedisAsyncCounters}
		n := startRedisNode(t, node.Options{Name: "n" + strconv.Itoa(i), Join: join, Gateways: asInTheGuide})
		join, addrs = append(join, n.GossipAddr()), append(addrs, n.Gateways().Redis)
	}
	for _, addr := range addrs {
		c := connectRedis(t, addr)
		awaitRedis(t, func() string {
			c.do("SET", "joined", "1")
			if got := c.do("WAIT", strconv.Itoa(count-1), "1000"); got != int64(count-1) {
				return fmt.Sprintf("%v other nodes have a write", got)
			}
			return ""
		})
	}
	return addrs
}

// balanceRedis forwards each new connection to the next server, and returns its own address.
func balanceRedis(t *testing.T, addrs []string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var group sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		group.Wait()
	})
	forward := func(to, from net.Conn) {
		defer context.AfterFunc(t.Context(), func() { _ = from.Close() })()
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	group.Go(func() {
		for i := 0; ; i++ {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", addrs[i%len(addrs)])
			if err != nil {
				_ = client.Close()
				continue
			}
			group.Go(func() { forward(server, client) })
			group.Go(func() { forward(client, server) })
		}
	})
	return l.Addr().String()
}

// redisClient sends commands. A reply is an int64, a string, nil, a redisStatus, a redisError, or a []any of those.
type redisClient struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

type (
	redisStatus string
	redisError  string
)

func connectRedis(t *testing.T, addr string) *redisClient {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &redisClient{t, conn, bufio.NewReader(conn)}
	if got := c.do("AUTH", adminKey); got != redisStatus("OK") {
		t.Fatal(got)
	}
	return c
}

func (c *redisClient) do(args ...string) any {
	c.t.Helper()
	return c.pipeline([][]string{args})[0]
}

// pipeline sends commands at once. They must fit into the buffers of the connection.
func (c *redisClient) pipeline(commands [][]string) (replies []any) {
	c.t.Helper()
	var b []byte
	for _, args := range commands {
		b = fmt.Appendf(b, "*%d\r\n", len(args))
		for _, arg := range args {
			b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	_ = c.conn.SetDeadline(time.Now().Add(patience))
	if _, err := c.conn.Write(b); err != nil {
		c.t.Fatal(err)
	}
	for range commands {
		replies = append(replies, c.read())
	}
	return replies
}

func (c *redisClient) read() any {
	line, err := c.in.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	kind, text := line[0], strings.TrimSuffix(line[1:], "\r\n")
	n, _ := strconv.ParseInt(text, 10, 64)
	switch {
	case kind == '+':
		return redisStatus(text)
	case kind == '-':
		return redisError(text)
	case kind == ':':
		return n
	case kind == '_' || n < 0:
		return nil
	case kind == '$':
		b := make([]byte, n+2)
		if _, err := io.ReadFull(c.in, b); err != nil {
			c.t.Fatal(err)
		}
		return string(b[:n])
	case kind == '%':
		n *= 2
	}
	list := make([]any, n)
	for i := range list {
		list[i] = c.read()
	}
	return list
}

// keys returns the keys of the selected database that match a pattern.
func (c *redisClient) keys(pattern string) (keys []string) {
	c.t.Helper()
	for cursor := "0"; ; {
		page := c.do("SCAN", cursor, "MATCH", pattern, "COUNT", "1000").([]any)
		for _, key := range page[1].([]any) {
			keys = append(keys, key.(string))
		}
		if cursor = page[0].(string); cursor == "0" {
			return keys
		}
	}
}

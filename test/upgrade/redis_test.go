//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// callRedis sends one command on a new connection, and returns its reply with spaces between the lines.
func callRedis(ctx context.Context, addr string, args ...string) string {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = conn.Close() }()
	command := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		command += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	_, _ = io.WriteString(conn, command+"QUIT\r\n")
	replies, _ := io.ReadAll(conn)
	return strings.ReplaceAll(strings.TrimSuffix(string(replies), "\r\n+OK\r\n"), "\r\n", " ")
}

func TestRedisScriptsGoToDecidingNodesOfBothReleases(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f, ctx := cluster.New(now, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	var addrs []string
	for _, name := range []string{"new", "old"} {
		addr, err := process.FreeAddr()
		must(t, err)
		must(t, failure(f.Add(name, "--redis-addr", addr)))
		addrs = append(addrs, addr)
	}
	f.Nodes()[1].SetBinary(before)
	must(t, f.StartAll(ctx))
	expect := func(want, addr string, args ...string) {
		t.Helper()
		if got := callRedis(ctx, addr, args...); !strings.Contains(got, want) {
			t.Errorf("%v: got %s, want %s", args, got, want)
		}
	}
	const bucket = `local n = (redis.call('GET', KEYS[1]) or 10) - 1 redis.call('SETEX', KEYS[1], 3600, n) return n`
	const keys = 16 // so that each node is the deciding node of some
	for i := range keys {
		for _, addr := range addrs {
			key := fmt.Sprint(addr, "/", i)
			expect("+OK", addr, "SET", key, "mine", "NX")
			expect("$4 mine", addr, "GETDEL", key)
		}
		key := fmt.Sprint("bucket", i)
		expect(":9", addrs[0], "EVAL", bucket, "1", key)
		expect(":8", addrs[1], "EVAL", bucket, "1", key)
	}
}

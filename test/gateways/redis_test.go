//go:build system

package gateways

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestClientsOfRedis(t *testing.T) {
	tools := installRedisTools(t)
	classpath, err := os.ReadFile(filepath.Join(tools, "classpath"))
	if err != nil {
		t.Fatal(err)
	}
	n, key := startNode(t)
	host, port, err := net.SplitHostPort(n.Gateways().Redis)
	if err != nil {
		t.Fatal(err)
	}
	for name, command := range map[string][]string{
		"redis-py":               {tools + "/python/bin/python", "clients/redis_py.py", host, port, key},
		"ioredis and node-redis": {"node", tools + "/redis.mjs", host, port, key},
		"go-redis":               {"go", "run", "-C", "clients/goredis", ".", net.JoinHostPort(host, port), key},
		"Jedis":                  {"java", "-cp", string(classpath), "clients/Jedis.java", host, port, key},
	} {
		t.Run(name, func(t *testing.T) { t.Log(run(t, command[0], command[1:]...)) })
	}
	t.Run("redis-cli", func(t *testing.T) {
		got := run(t, "redis-cli", "-h", host, "-p", port, "--no-auth-warning", "-a", key, "CL.THROTTLE", "cli", "15", "30", "60")
		if want := "0 16 15 -1 2"; strings.Join(strings.Fields(got), " ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	})
}

package node

import (
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/virtual"
)

func TestAWindowEndsAlthoughItsClientNeverSendsTheExpiry(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withRedis(t, "a")
		o.Gateways.RedisWindows = []string{"rate:=1h", "rate:short:=50ms"}
		n := open(t, o)
		waitReady(t, n)
		c := dialRedis(t, n)
		expectLife := func(key string, least, most int) {
			t.Helper()
			if got, err := strconv.Atoi(c.do("TTL " + key)); err != nil || got < least || got > most {
				t.Errorf("%s ends in %d s, want %d to %d: %v", key, got, least, most, err)
			}
		}
		for _, command := range []string{
			"INCR rate:short:u", "INCR rate:u", "INCRBYFLOAT rate:float 0.5", "INCR total",
			"INCR rate:own", "EXPIRE rate:own 86400", "INCR rate:own",
			"SET rate:old 100", "INCR rate:old",
			"MULTI", "INCR rate:atomic", "EXPIRE rate:atomic 86400 NX", "EXEC", "INCR rate:after",
		} {
			c.do(command)
		}
		for _, key := range []string{"rate:u", "rate:float", "rate:old", "rate:after"} {
			expectLife(key, 3000, 3600)
		}
		expectLife("total", -1, -1)
		expectLife("rate:own", 80_000, 86_400)
		expectLife("rate:atomic", 80_000, 86_400)
		eventually(t, "the short window ends", func() bool { return c.do("EXISTS rate:short:u") == "0" })
	})
}

func TestInvalidWindowsOfRedisClientsAreRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, windows := range [][]string{{"rate:"}, {"1m"}, {"rate:=0s"}, {"rate:=soon"}, {"rate:=1m", "rate:=2m"}} {
			o := withRedis(t, "a")
			o.Gateways.RedisWindows = windows
			if err := o.Validate(); err == nil || !strings.Contains(err.Error(), "redis windows") {
				t.Errorf("%q: %v", windows, err)
			}
		}
	})
}

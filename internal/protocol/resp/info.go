package resp

import (
	"fmt"
	"maps"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/access"
)

// usualDatabases is the number of databases of a Redis at its defaults.
const usualDatabases = 16

// infoSection is a heading of INFO with its lines.
type infoSection struct {
	name  string
	lines func(c *conn) []string
	// counts reports numbers, which only a caller that may read the whole tenant gets.
	counts bool
}

var infoSections = []infoSection{
	{"Server", (*conn).serverInfo, false},
	{"Clients", (*conn).clientsInfo, true},
	{"Memory", (*conn).memoryInfo, true},
	{"Persistence", func(*conn) []string { return []string{"loading:0"} }, false},
	{"Stats", (*conn).statsInfo, true},
	{"Replication", func(*conn) []string { return []string{"role:master"} }, false},
	{"Keyspace", (*conn).keyspaceInfo, true},
}

// runInfo answers INFO [section...]. It reads only memory, because ioredis sends it on each connection.
func runInfo(c *conn, _ string, args [][]byte) {
	asksFor := func(names string) bool {
		return slices.ContainsFunc(args[1:], func(arg []byte) bool { return hasWord(names, option(arg)) })
	}
	wantsAll := len(args) == 1 || asksFor("ALL DEFAULT EVERYTHING")
	var parts []string
	for _, s := range infoSections {
		isWanted := wantsAll || asksFor(strings.ToUpper(s.name))
		if isWanted && (!s.counts || c.readsWholeTenant()) {
			lines := append([]string{"# " + s.name}, s.lines(c)...)
			parts = append(parts, strings.Join(lines, "\r\n")+"\r\n")
		}
	}
	start := len(c.out.b)
	c.out.text(strings.Join(parts, "\r\n"))
	c.finish(start, nil)
}

func (c *conn) readsWholeTenant() bool {
	return c.caller == nil || c.caller.May(access.Read) && !c.caller.Scoped()
}

func infoLine(name string, value any) string { return fmt.Sprint(name, ":", value) }

func (c *conn) serverInfo() []string {
	return []string{
		infoLine("redis_version", redisVersion),
		"redis_mode:standalone",
		infoLine("clawd_version", c.server.Version),
		infoLine("uptime_in_seconds", int64(c.now.Sub(c.server.started).Seconds())),
	}
}

func (c *conn) clientsInfo() []string {
	return []string{
		infoLine("connected_clients", c.server.census.of(c.tenant).clients.Load()),
		"blocked_clients:0", // no command waits for a key
	}
}

// memoryInfo describes the whole process, which keeps the keys on disk and only caches them.
func (*conn) memoryInfo() []string {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	used := samples[0].Value.Uint64() - samples[1].Value.Uint64()
	return []string{
		infoLine("used_memory", used),
		fmt.Sprintf("used_memory_human:%.2fM", float64(used)/(1<<20)),
		"maxmemory_policy:noeviction",
	}
}

func (c *conn) statsInfo() []string {
	t := c.server.census.of(c.tenant)
	lines := []string{infoLine("total_connections_received", t.connections.Load()), infoLine("total_commands_processed", t.commands.Load())}
	if keys := t.keys.Load(); keys != nil {
		lines = append(lines, infoLine("clawd_keyspace_age_seconds", int64(c.server.Gateway.Now().Sub(keys.at).Seconds())))
	}
	return lines
}

func (c *conn) keyspaceInfo() (lines []string) {
	if c.server.Edge != nil {
		return []string{"clawd_keyspace:ask a full node"}
	}
	keys := c.server.census.askForKeys(c.tenant, c.now)
	if keys == nil {
		return []string{"clawd_keyspace:counting"}
	}
	for _, number := range slices.Sorted(maps.Keys(keys.databases)) {
		db := keys.databases[number]
		averageTTL := int64(db.lifetimes / float64(max(db.expiring, 1)))
		lines = append(lines, fmt.Sprintf("db%d:keys=%d,expires=%d,avg_ttl=%d", number, db.keys, db.expiring, averageTTL))
	}
	return lines
}

// runConfig answers CONFIG GET pattern... Of the settings of Redis, only databases exists.
func runConfig(c *conn, _ string, args [][]byte) {
	if option(args[1]) != "GET" {
		c.reject("settings cannot be changed here: use the flags of clawd serve")
		return
	}
	if !slices.ContainsFunc(args[2:], func(arg []byte) bool { return pattern(option(arg)).matches("DATABASES") }) {
		c.out.pairs(0)
		return
	}
	// Tools show a line or a metric for each database, so they get the number in use, and not 65,536.
	count := usualDatabases
	if keys := c.server.census.of(c.tenant).keys.Load(); keys != nil && c.readsWholeTenant() {
		for number := range keys.databases {
			count = max(count, number+1)
		}
	}
	c.out.pairs(1)
	c.out.text("databases")
	c.out.text(strconv.Itoa(count))
}

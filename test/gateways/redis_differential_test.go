//go:build system

package gateways

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var redisSequences = flag.Int("redis-sequences", 100, "number of seeded command sequences that are compared with Redis")

// commandSource draws commands for a few keys. No key expires by itself during the test.
type commandSource struct {
	*rand.Rand
	keys    []string
	seconds int // the last lifetime; all differ by far more than the test lasts
}

func (s *commandSource) pick(list ...string) string { return list[s.IntN(len(list))] }

// redisForms are the commands. Lower-case words are replaced by expand.
var redisForms = []string{
	"GET key", "GET key", "MGET key key key", "EXISTS key key", "TYPE key", "STRLEN key", "TTL key", "TTL key", "PTTL key", "EXPIRETIME key",
	"PEXPIRETIME key", "SET key value", "SET key value condition", "SET key value condition expiry", "SET key value expiry GET",
	"SET key value condition GET", "SET key value condition condition", "SET key value expiry expiry", "SETEX key seconds value",
	"PSETEX key millis value", "SETNX key value", "MSET key value key value", "MSETNX key value key value", "MSET key value key",
	"GETSET key value", "GETDEL key", "GETEX key", "GETEX key PERSIST", "GETEX key EX lifetime", "DEL key", "UNLINK key key", "INCR key",
	"INCR key", "INCR key", "DECR key", "INCRBY key value", "DECRBY key value", "INCRBYFLOAT key value", "EXPIRE key seconds",
	"EXPIRE key seconds comparison", "PEXPIRE key millis comparison comparison", "EXPIREAT key unix", "PEXPIREAT key 1", "PERSIST key",
	"GET", "PING", "ECHO value", "NONSENSE key", "CLIENT GETNAME",
}

func (s *commandSource) lifetime() int {
	s.seconds = (s.seconds + 7919) % 100_003
	return 10_000 * (1 + s.seconds)
}

func (s *commandSource) expand(form string) (args []string) {
	for word := range strings.FieldsSeq(form) {
		switch word {
		case "key":
			word = s.pick(s.keys...)
		case "value":
			word = s.pick("0", "1", "1", "5", "-3", "100", "007", "+5", "-0", " 1", "1.5", "0.1", "", "text", "9223372036854775807",
				"-9223372036854775808")
		case "lifetime":
			word = strconv.Itoa(s.lifetime())
		case "seconds":
			word = s.pick(strconv.Itoa(s.lifetime()), strconv.Itoa(s.lifetime()), strconv.Itoa(s.lifetime()), "0", "-1", "x", "9223372036854775807")
		case "millis":
			word = strconv.Itoa(1000 * s.lifetime())
		case "unix":
			word = s.pick("1", strconv.Itoa(3_500_000_000+s.lifetime()))
		case "condition":
			word = s.pick("NX", "xx")
		case "comparison":
			word = s.pick("NX", "XX", "GT", "lt")
		case "expiry":
			args = append(args, s.expand(s.pick("EX seconds", "PX millis", "EXAT 4000000000", "KEEPTTL"))...)
			continue
		}
		args = append(args, word)
	}
	return args
}

// next returns a command, a transaction or a script. Scripts use pcall, because Redis does not undo a script that fails.
func (s *commandSource) next() (commands [][]string) {
	command := func() []string { return s.expand(s.pick(redisForms...)) }
	switch s.IntN(10) {
	case 0:
		commands = append(commands, []string{"MULTI"})
		for range s.IntN(5) {
			if c := command(); c[0] != "CLIENT" && (c[0] != "MSET" || len(c)%2 == 1) { // clawd refuses these before EXEC
				commands = append(commands, c)
			}
		}
		return append(commands, []string{s.pick("EXEC", "EXEC", "EXEC", "DISCARD")})
	case 1:
		if c := command(); c[0] != "CLIENT" {
			return [][]string{append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "0"}, c...)}
		}
	case 2:
		if s.IntN(5) == 0 {
			return [][]string{s.expand(s.pick("SELECT 0", "SELECT 3", "SELECT -1", "EXEC", "DISCARD"))}
		}
	}
	return [][]string{command()}
}

// sameReply compares errors by their code. If timed is set, large numbers are times, which depend on when a server got a command.
func sameReply(a, b any, timed bool) bool {
	switch a := a.(type) {
	case redisError:
		b, ok := b.(redisError)
		return ok && strings.Fields(string(a))[0] == strings.Fields(string(b))[0]
	case int64:
		b, ok := b.(int64)
		return ok && (a == b || timed && min(a, b) > 5000 && max(a-b, b-a) < 2*patience.Milliseconds() && max(a-b, b-a) < max(a, b)/10)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, func(a, b any) bool { return sameReply(a, b, timed) })
	}
	return a == b
}

func hasTime(args []string) bool {
	return slices.ContainsFunc(args, func(arg string) bool { return strings.HasSuffix(arg, "TTL") || strings.HasSuffix(arg, "TIME") })
}

// refusesCollection reports whether a cluster has refused a request that reads and deletes a counter.
// Such a request has no effect, so Redis must not get it either.
func refusesCollection(commands [][]string, replies []any) bool {
	refusal, _ := replies[len(replies)-1].(redisError)
	text := fmt.Sprint(commands)
	deletes := strings.Contains(text, "DEL") || strings.Contains(text, "UNLINK")
	return deletes && strings.Contains(string(refusal), "collect it with GETSET")
}

// withoutCollections returns the commands and the replies of the steps that were not refused in that way.
func withoutCollections(steps [][][]string, all []any) (commands [][]string, replies []any) {
	for _, step := range steps {
		own := all[:len(step)]
		all = all[len(step):]
		if !refusesCollection(step, own) {
			commands = append(commands, step...)
			replies = append(replies, own...)
		}
	}
	return commands, replies
}

// compareWithRedis sends sequences of commands to Redis and to clawd. send gives clawd the steps of one sequence, and returns all replies.
func compareWithRedis(t *testing.T, sequences int, skip string, send func(s *commandSource, steps [][][]string) []any) {
	redis := connectRedis(t, startRealRedis(t))
	for seed := range sequences {
		prefix := fmt.Sprintf("s%d:", seed)
		s := &commandSource{Rand: rand.New(rand.NewPCG(uint64(seed), 1)), keys: []string{prefix + "a", prefix + "b", prefix + "\x00\xff"}}
		var steps [][][]string
		for len(steps) < 150 {
			if step := s.next(); !slices.Contains(slices.Concat(step...), skip) {
				steps = append(steps, step)
			}
		}
		commands, got := withoutCollections(steps, send(s, steps))
		want := redis.pipeline(commands)
		for i, args := range commands {
			timed := hasTime(args) || args[0] == "EXEC" && slices.ContainsFunc(commands[max(i-4, 0):i], hasTime)
			if !sameReply(got[i], want[i], timed) {
				t.Fatalf("seed %d: %q gives %#v, and %#v in Redis, after %q", seed, args, got[i], want[i], commands[max(i-25, 0):i])
			}
		}
	}
}

func TestCommandSequencesGiveTheRepliesOfRedis(t *testing.T) {
	t.Parallel()
	alone := func(t *testing.T, addr string, sequences int) {
		clawd := connectRedis(t, addr)
		compareWithRedis(t, sequences, "none", func(s *commandSource, steps [][][]string) (replies []any) {
			for part := range slices.Chunk(steps, 1+s.IntN(len(steps))) { // the node writes to its disk between the parts
				replies = append(replies, clawd.pipeline(slices.Concat(part...))...)
			}
			var existing []string
			for _, key := range slices.Sorted(slices.Values(s.keys)) {
				if clawd.do("EXISTS", key) == int64(1) {
					existing = append(existing, key)
				}
			}
			if listed := clawd.keys(strings.TrimSuffix(s.keys[0], "a") + "*"); !slices.Equal(slices.Sorted(slices.Values(listed)), existing) {
				t.Errorf("SCAN gives %q, want %q", listed, existing)
			}
			return replies
		})
	}
	t.Run("one node", func(t *testing.T) { alone(t, startRedisNodes(t, 1)[0], *redisSequences) })
	t.Run("edge node", func(t *testing.T) { alone(t, startRedisEdge(t), *redisSequences/5) })
	t.Run("three nodes with WAIT", func(t *testing.T) {
		var nodes []*redisClient
		for _, addr := range startRedisNodes(t, 3) {
			nodes = append(nodes, connectRedis(t, addr))
		}
		compareWithRedis(t, *redisSequences/20, "INCRBYFLOAT", func(s *commandSource, steps [][][]string) (replies []any) {
			for _, step := range steps {
				c := nodes[s.IntN(len(nodes))]
				replies = append(replies, c.pipeline(step)...)
				if step[0][0] == "SELECT" {
					for _, other := range nodes {
						other.pipeline(step)
					}
				}
				if got := c.do("WAIT", "2", "0"); got != int64(2) {
					t.Fatalf("WAIT gives %v", got)
				}
			}
			return replies
		})
	})
}

func TestPatternsListTheKeysThatRedisLists(t *testing.T) {
	t.Parallel()
	redis, clawd := connectRedis(t, startRealRedis(t)), connectRedis(t, startRedisNodes(t, 1)[0])
	random := rand.New(rand.NewPCG(1, 2))
	text := func(alphabet string) string {
		b := make([]byte, 1+random.IntN(6))
		for i := range b {
			b[i] = alphabet[random.IntN(len(alphabet))]
		}
		return string(b)
	}
	fill := [][]string{{"SELECT", "1"}}
	for range 300 {
		fill = append(fill, []string{"SET", text("aabbc*]-^\\\x01"), "x"})
	}
	redis.pipeline(fill)
	clawd.pipeline(fill)
	list := func(c *redisClient, pattern string) (keys []string) {
		for _, key := range c.do("KEYS", pattern).([]any) {
			keys = append(keys, key.(string))
		}
		slices.Sort(keys)
		return keys
	}
	for range 3000 {
		pattern := text("abc**?[[]]^-\\\x01")
		if got, want := list(clawd, pattern), list(redis, pattern); !slices.Equal(got, want) {
			t.Errorf("KEYS %q: got %q, want %q", pattern, got, want)
		}
	}
	if got, want := clawd.do("DBSIZE"), redis.do("DBSIZE"); got != want {
		t.Errorf("DBSIZE: got %v, want %v", got, want)
	}
}

func TestScriptsGiveTheRepliesOfRedis(t *testing.T) {
	t.Parallel()
	redis, clawd := connectRedis(t, startRealRedis(t)), connectRedis(t, startRedisNodes(t, 1)[0])
	for _, source := range []string{
		`return {1.9, -1.9, '1.9', true, false, {{}}, nil, 1}`, `return`, `return {ok = 'fine'}`, `return {err = 'MINE text'}`,
		`return redis.error_reply('one')`, `return redis.status_reply('a b')`, `error('x')`, `error({err = 'MINE text'})`, `return missing`,
		`return redis.call()`, `return redis.call('GET')`, `return redis.call('GET', {})`, `return redis.sha1hex('a')`, `return +`,
		`return {redis.call('SET', KEYS[1], 0.1), redis.call('GET', KEYS[1]), redis.call('GET', 'none') == false}`,
		`redis.call('SET', KEYS[1], 1000 * ARGV[1]) return redis.call('INCRBY', KEYS[1], 2 ^ 40)`,
		`local ok, e = pcall(redis.call, 'INCRBY', KEYS[1], 'x') return {ok, type(e)}`,
		`return {tostring(1 / 3), tostring(1e15), tostring(2 ^ 53), tostring(-0.00001), 10 / 4 .. '', tostring(math.huge), tostring(nil)}`,
		`return {tonumber('1e3'), tonumber('0x1f'), tonumber('010'), tonumber(' 5 '), tonumber('z', 36), tostring(tonumber(''))}`,
		`return {-7 % 3, 7 % -3, math.fmod(-7, 3), math.floor(-0.5), math.ceil(1.1), math.max(ARGV[1], 3), 2 ^ 10}`,
		`return string.format('%5d|%-5s|%05.1f|%x|%g|%g|%e|%%', 42, 'ab', 3.14159, 255, 0.1, 1e20, 1234.5)`,
		`return {('abcdef'):sub(2, -2), ('aB'):upper(), ('ab'):rep(2), ('ab'):reverse(), ('A'):byte(), string.char(97), #'abc'}`,
		`local t = {} table.insert(t, 'b') table.insert(t, 1, 'a') t[#t + 1] = 3 return {table.concat(t, ','), table.remove(t), #t}`,
		`local a, b, t = 1, 2, {} a, b = b, a t[a], t[b] = 'x', 'y' return {a, b, t}`,
		`local sum = 0 for i, v in ipairs({5, 6}) do sum = sum + i * v end for i = 10, 1, -3 do sum = sum + i end return sum`,
		`local function counter() local n = 0 return function() n = n + 1 return n end end local c = counter() c() return c()`,
		`return #redis.call('TIME')`,
	} {
		if got, want := clawd.do("EVAL", source, "1", "k", "60"), redis.do("EVAL", source, "1", "k", "60"); !sameReply(got, want, false) {
			t.Errorf("%s: got %#v, and %#v in Redis", source, got, want)
		}
	}
	const name = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // of return 1
	commands := [][]string{
		{"EVALSHA", name, "0"},
		{"SCRIPT", "LOAD", "return 1"},
		{"EVALSHA", strings.ToUpper(name), "0"},
		{"EVALSHA_RO", name, "0"},
		{"SCRIPT", "EXISTS", name, "x"},
		{"EVALSHA", name, "1"},
		{"EVALSHA", name, "-1"},
		{"SCRIPT", "KILL"},
		{"SCRIPT", "FLUSH"},
		{"MULTI"},
		{"EVALSHA", name, "0"},
		{"EVAL", "error('x')", "0"},
		{"EVAL", "return 1", "0"},
		{"EXEC"},
		{"EVALSHA", name, "0"},
		{"WAIT", "0", "0"},
		{"WAIT", "1", "1"},
		{"WAIT", "x", "1"},
	}
	if got, want := clawd.pipeline(commands), redis.pipeline(commands); !sameReply(got, want, false) {
		t.Errorf("got %v, and %v in Redis", got, want)
	}
}

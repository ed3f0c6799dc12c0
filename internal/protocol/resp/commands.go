package resp

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// command is how to answer one command.
type command struct {
	least, most int          // arguments, with the name; most 0 = any number
	needs       access.Right // Open: no key is needed
	keys        keyArguments
	effects     effects // see effectsOf
	// run answers the command. Without it, do answers in a transaction of its own.
	run func(c *conn, tenant string, args [][]byte)
	// do answers the command as a part of a transaction or script. keys are the names of its keys in the store. If it returns an error,
	// the caller removes its reply.
	do func(c *conn, keys []string, args [][]byte) error
}

// keyArguments says which arguments of a command are keys of the store.
type keyArguments uint8

const (
	noKeys     keyArguments = iota
	firstKey                // the first argument
	keyPairs                // every second one
	allKeys                 // all
	oneLimited              // as firstKey, and it may be a key of CL.THROTTLE
	allLimited              // as allKeys, and each may be a key of CL.THROTTLE
)

func (k keyArguments) all() bool { return k == allKeys || k == allLimited }

func (cmd *command) writes() bool { return cmd.needs == access.Store }

func (cmd *command) inScripts() bool { return cmd != nil && cmd.run == nil }

// commands are all commands by name. Those that clients send on their own are in this file.
var commands map[string]*command

func init() { // not a literal, because commands refer to it
	commands = map[string]*command{}
	for names, cmd := range map[string]*command{
		"CL.THROTTLE": {5, 6, access.Consume, noKeys, 0, runThrottle, nil},

		"GET":                             {2, 2, access.Read, firstKey, reads, nil, doGet},
		"STRLEN":                          {2, 2, access.Read, firstKey, reads, nil, doLength},
		"MGET":                            {2, 0, access.Read, allKeys, reads, nil, doMultiGet},
		"EXISTS":                          {2, 0, access.Read, allLimited, reads, nil, doExists},
		"TYPE":                            {2, 2, access.Read, oneLimited, reads, nil, doType},
		"TTL PTTL EXPIRETIME PEXPIRETIME": {2, 2, access.Read, oneLimited, reads, nil, doTTL},
		"SCAN":                            {2, 0, access.Read, noKeys, 0, runScan, nil},
		"KEYS":                            {2, 2, access.Read, noKeys, 0, runKeys, nil},
		"DBSIZE":                          {1, 1, access.Read, noKeys, 0, runDatabaseSize, nil},

		"SET":                               {3, 0, access.Store, firstKey, writes, nil, doSet},
		"SETEX PSETEX":                      {4, 4, access.Store, firstKey, writes, nil, doSetExpiring},
		"SETNX":                             {3, 3, access.Store, firstKey, reads | writes, nil, doSetNew},
		"MSET":                              {3, 0, access.Store, keyPairs, writes, nil, doMultiSet},
		"MSETNX":                            {3, 0, access.Store, keyPairs, reads | writes, nil, doSetNew},
		"GETSET":                            {3, 3, access.Store, firstKey, reads | writes, nil, doGetSet},
		"GETDEL":                            {2, 2, access.Store, firstKey, reads | writes, nil, doGetDelete},
		"GETEX":                             {2, 0, access.Store, firstKey, reads | writes, nil, doGetExpire},
		"DEL UNLINK":                        {2, 0, access.Store, allLimited, writes, nil, doDelete},
		"INCR DECR":                         {2, 2, access.Store, firstKey, limits, nil, doIncrement},
		"INCRBY DECRBY":                     {3, 3, access.Store, firstKey, limits, nil, doIncrement},
		"INCRBYFLOAT":                       {3, 3, access.Store, firstKey, limits, nil, doIncrementFloat},
		"EXPIRE PEXPIRE EXPIREAT PEXPIREAT": {3, 0, access.Store, firstKey, writes, nil, doExpire},
		"PERSIST":                           {2, 2, access.Store, firstKey, writes, nil, doPersist},
		"FLUSHDB":                           {1, 2, access.Store, noKeys, 0, runFlush, nil},
		"WAIT":                              {3, 3, access.Store, noKeys, 0, runWait, nil},

		"EVAL EVALSHA EVAL_RO EVALSHA_RO": {3, 0, access.Read, noKeys, 0, runEval, doEval},
		"SCRIPT":                          {2, 0, access.Read, noKeys, 0, runScript, nil},
		"MULTI":                           {1, 1, access.Open, noKeys, 0, runMulti, nil},
		"EXEC":                            {1, 1, access.Open, noKeys, 0, runExec, nil},
		"DISCARD":                         {1, 1, access.Open, noKeys, 0, runDiscard, nil},
		"WATCH":                           {2, 0, access.Open, noKeys, 0, runWatch, nil},
		"UNWATCH":                         {1, 1, access.Known, noKeys, 0, nil, doUnwatch},

		"HELLO":   {1, 0, access.Open, noKeys, 0, runHello, nil},
		"AUTH":    {2, 3, access.Open, noKeys, 0, runAuth, nil},
		"QUIT":    {1, 1, access.Open, noKeys, 0, runQuit, nil},
		"PING":    {1, 2, access.Known, noKeys, 0, nil, doPing},
		"ECHO":    {2, 2, access.Known, noKeys, 0, nil, doPing},
		"TIME":    {1, 1, access.Known, noKeys, 0, nil, doTime},
		"SELECT":  {2, 2, access.Known, noKeys, 0, runSelect, nil},
		"CLIENT":  {2, 0, access.Known, noKeys, 0, runClient, nil},
		"COMMAND": {1, 0, access.Known, noKeys, 0, runCommand, nil},
		"INFO":    {1, 0, access.Known, noKeys, 0, runInfo, nil},
		"CONFIG":  {2, 0, access.Known, noKeys, 0, runConfig, nil},
	} {
		for name := range strings.FieldsSeq(names) {
			commands[name] = cmd
		}
	}
}

// alternatives says what to use instead of commands that programs with Redis often use.
var alternatives = func() map[string]string {
	m := map[string]string{}
	for text, names := range map[string][]string{
		"use EVAL": {"FCALL", "FCALL_RO", "FUNCTION"},
		"nodes cannot share a log of calls; choose the fixed window of your library, or CL.THROTTLE": {
			"ZADD", "ZCARD", "ZREMRANGEBYSCORE", "ZREMRANGEBYRANK", "ZCOUNT", "ZRANGE", "ZRANGEBYSCORE", "LINDEX", "LRANGE", "LTRIM", "LPUSH",
		},
		"nodes cannot move a counter that others increment; choose the fixed window of your library, or CL.THROTTLE": {"RENAME"},
		"use SCAN":                     {"RANDOMKEY"},
		"use FLUSHDB in each database": {"FLUSHALL"},
		"store the whole value with SET; for a token bucket, use CL.THROTTLE": {
			"HSET", "HGET", "HGETALL", "HMGET", "HMSET", "HINCRBY", "RPUSH", "APPEND", "SETRANGE",
		},
		"the HTTP API has sets":                    {"SADD", "SREM", "SMEMBERS"},
		"the HTTP API has a stream of all changes": {"SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "PUBLISH", "XADD", "XREAD"},
	} {
		for _, name := range names {
			m[name] = text
		}
	}
	return m
}()

// execute answers one command.
func (c *conn) execute(args [][]byte) {
	c.counts[api.GatewayAnswered]++
	name := args[0]
	upper(name)
	cmd := commands[string(name)]
	if c.server.Edge != nil && c.leaveToHome(cmd, args) {
		return
	}
	if cmd == nil {
		c.refuse(unsupported(name, &codedError{"ERR", unknownCommand(name)}))
		return
	}
	if cmd.needs != access.Open {
		if _, admitted := c.admit(cmd.needs); !admitted {
			return
		}
	}
	var err error
	if c.keys, err = c.keysOf(cmd, args, c.keys[:0]); err == nil {
		err = c.server.Gateway.AdmitMore(c.caller, len(c.keys)-1, c.now) // each key counts as a request
	}
	if err == nil && c.decideLater(cmd, c.keys, args) {
		return
	}
	if err != nil || !isEval(name) { // a script may join the queue
		c.decideQueued()
	}
	switch {
	case err != nil:
		c.refuse(err)
	case c.multi.open && !hasWord("EXEC DISCARD MULTI WATCH QUIT", alias(name)):
		c.enqueue(cmd, c.keys, args)
	case cmd.run != nil:
		cmd.run(c, c.tenant, args)
	default:
		c.perform(cmd, c.keys, args)
	}
}

// keysOf checks the number of arguments and the scope of the caller, and appends the names of a command's keys in the store.
func (c *conn) keysOf(cmd *command, args [][]byte, keys []string) ([]string, error) {
	if len(args) < cmd.least || cmd.most > 0 && len(args) > cmd.most || cmd.keys == keyPairs && len(args)%2 == 0 {
		return keys, &codedError{"ERR", fmt.Sprintf("wrong number of arguments for '%s' command", bytes.ToLower(args[0]))}
	}
	end := len(args)
	step := 1
	use := api.Reading
	switch cmd.keys {
	case noKeys:
		return keys, nil
	case firstKey, oneLimited:
		end = 2
	case keyPairs:
		step = 2
	case allKeys, allLimited:
	}
	if cmd.writes() {
		use = api.Writing
		if cmd.keys == allLimited {
			use = api.Deleting
		}
	}
	keys = slices.Grow(keys, (end-1)/step)
	for i := 1; i < end; i += step {
		key := storeNames.name(string(args[i]), c.database)
		if err := c.permitKey(key, use); err != nil && (cmd.keys < oneLimited || !c.onlyThrottles(key, args[i])) {
			return keys, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func (c *conn) permitKey(key string, use api.KeyUse) error {
	if c.remote != nil {
		return c.remote.permitKey(key, use)
	}
	return api.PermitKey(c.caller, key, use)
}

// reachesKey reports whether the scope of the client includes a key of the store.
func (c *conn) reachesKey(key string) bool {
	if c.remote != nil {
		return c.remote.reaches(key)
	}
	return c.caller.ReachesKey(key)
}

// reject replies that a command is invalid.
func (c *conn) reject(format string, args ...any) {
	c.refuse(&codedError{"ERR", fmt.Sprintf(format, args...)})
}

func unknownCommand(name []byte) string {
	const longest = 64
	alternative, known := alternatives[string(name)]
	if !known {
		alternative = "this is not Redis; it has CL.THROTTLE and the commands for keys: GET, SET, DEL, INCR, EXPIRE, SCAN"
	}
	return fmt.Sprintf("unknown command %q: %s", name[:min(len(name), longest)], alternative)
}

// upper changes ASCII letters to upper case.
func upper(b []byte) {
	for i, c := range b {
		if 'a' <= c && c <= 'z' {
			b[i] = c - 'a' + 'A'
		}
	}
}

// option returns an argument that is a word in upper case.
func option(arg []byte) string {
	upper(arg)
	return string(arg)
}

// redisVersion is the version of Redis whose commands these are. Some clients use it to decide what they may send.
const redisVersion = "7.0.0"

// runHello answers HELLO [version [AUTH user key] [SETNAME name]].
func runHello(c *conn, _ string, args [][]byte) {
	version := c.out.resp
	if len(args) > 1 {
		if version, _ = strconv.Atoi(string(args[1])); version != 2 && version != 3 {
			c.became(api.GatewayRejected)
			c.out.fail("NOPROTO", "unsupported protocol version: use 2 or 3")
			return
		}
	}
	name := c.name
	for rest := args[min(len(args), 2):]; len(rest) > 0; {
		switch word := option(rest[0]); {
		case word == "AUTH" && len(rest) >= 3:
			if !c.authenticate(rest[2]) {
				return
			}
			rest = rest[3:]
		case word == "SETNAME" && len(rest) >= 2:
			name, rest = string(rest[1]), rest[2:]
		default:
			c.reject("syntax error in HELLO: want HELLO [version [AUTH user key] [SETNAME name]]")
			return
		}
	}
	if _, ok := c.admit(access.Known); !ok {
		return
	}
	c.out.resp, c.name = version, name
	c.out.pairs(7)
	for _, pair := range [][2]string{{"server", "clawd"}, {"version", redisVersion}} {
		c.out.text(pair[0])
		c.out.text(pair[1])
	}
	c.out.text("proto")
	c.out.integer(int64(version))
	c.out.text("id")
	c.out.integer(c.id)
	c.out.text("mode")
	c.out.text("standalone")
	c.out.text("role")
	c.out.text("master")
	c.out.text("modules")
	c.out.array(0)
}

// runAuth answers AUTH [user] key. The user does not matter: the key identifies its owner.
func runAuth(c *conn, _ string, args [][]byte) {
	if c.authenticate(args[len(args)-1]) {
		c.out.ok()
	}
}

// authenticate uses an API key for this and all further commands.
func (c *conn) authenticate(key []byte) bool {
	caller, err := c.server.Gateway.Identify(key, c.origin, c.now)
	if errors.Is(err, api.ErrUnavailable) { // The key may be valid, and clients do not repeat WRONGPASS.
		c.became(c.fail(err))
		return false
	}
	if err != nil {
		c.became(api.GatewayRejected)
		c.out.fail("WRONGPASS", "this is not a valid API key (ock_…)")
		return false
	}
	if !c.takePlace(caller) {
		c.became(api.GatewayRejected)
		c.out.fail("ERR", "max number of clients reached: this tenant has its share of the connections (max-connections)")
		c.closes = true
		return false
	}
	c.key = slices.Clone(key)
	c.caller = caller
	c.failed = nil
	c.known = true
	return true
}

func runQuit(c *conn, _ string, _ [][]byte) {
	c.out.ok()
	c.closes = true
}

// doPing answers PING and ECHO.
func doPing(c *conn, _ []string, args [][]byte) error {
	if len(args) == 1 {
		c.out.simple("PONG")
	} else {
		c.out.bulk(args[1])
	}
	return nil
}

func runSelect(c *conn, _ string, args [][]byte) {
	n, ok := parseInteger(args[1])
	if !ok || n < 0 || n >= databases {
		c.reject("DB index is out of range: want 0 to %d", databases-1)
		return
	}
	c.database = databaseSuffix(int(n))
	c.out.ok()
}

func runClient(c *conn, _ string, args [][]byte) {
	switch sub := option(args[1]); sub {
	case "ID":
		c.out.integer(c.id)
	case "GETNAME":
		if c.name == "" {
			c.out.null()
		} else {
			c.out.text(c.name)
		}
	case "SETNAME":
		if len(args) != 3 || len(args[2]) > greeting.arg {
			c.reject("want CLIENT SETNAME name")
			return
		}
		c.name = string(args[2])
		c.out.ok()
	case "SETINFO", "NO-EVICT", "NO-TOUCH":
		c.out.ok()
	default:
		c.reject("CLIENT %.32q is not supported: use ID, GETNAME, SETNAME or SETINFO", sub)
	}
}

// runCommand answers COMMAND. Clients accept an empty list and then know the keys of commands by themselves.
func runCommand(c *conn, _ string, args [][]byte) {
	switch {
	case len(args) > 1 && option(args[1]) == "COUNT":
		c.out.integer(int64(len(commands)))
	case len(args) > 1 && option(args[1]) == "DOCS":
		c.out.pairs(0)
	default:
		c.out.array(0)
	}
}

package resp

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/api"
)

// command is how to answer one command.
type command struct {
	least, most int          // arguments, with the name; most 0 = any number
	needs       access.Right // Open: no key is needed
	run         func(c *conn, tenant string, args [][]byte)
}

// commands are all commands by name. Those that clients send on their own are in this file.
var commands map[string]command

func init() { // not a literal, because COMMAND refers to it
	commands = map[string]command{
		"CL.THROTTLE": {5, 6, access.Consume, runThrottle},

		"GET":     {2, 2, access.Read, runGet},
		"MGET":    {2, 0, access.Read, runMultiGet},
		"EXISTS":  {2, 0, access.Read, runExists},
		"TYPE":    {2, 2, access.Read, runType},
		"TTL":     {2, 2, access.Read, runTTL},
		"PTTL":    {2, 2, access.Read, runTTL},
		"SCAN":    {2, 0, access.Read, runScan},
		"SET":     {3, 0, access.Store, runSet},
		"DEL":     {2, 0, access.Store, runDelete},
		"INCR":    {2, 2, access.Store, runIncrement},
		"INCRBY":  {3, 3, access.Store, runIncrement},
		"DECR":    {2, 2, access.Store, runIncrement},
		"DECRBY":  {3, 3, access.Store, runIncrement},
		"EXPIRE":  {3, 4, access.Store, runExpire},
		"PEXPIRE": {3, 4, access.Store, runExpire},
		"PERSIST": {2, 2, access.Store, runPersist},

		"HELLO":   {1, 0, access.Open, runHello},
		"AUTH":    {2, 3, access.Open, runAuth},
		"QUIT":    {1, 1, access.Open, runQuit},
		"PING":    {1, 2, access.Known, runPing},
		"ECHO":    {2, 2, access.Known, runPing},
		"SELECT":  {2, 2, access.Known, runSelect},
		"CLIENT":  {2, 0, access.Known, runClient},
		"COMMAND": {1, 0, access.Known, runCommand},
		"INFO":    {1, 0, access.Known, runInfo},
		"CONFIG":  {2, 0, access.Known, runConfig},
	}
}

// alternatives says what to use instead of commands that programs with Redis often use.
var alternatives = func() map[string]string {
	m := map[string]string{}
	for text, names := range map[string][]string{
		"scripts do not run here; CL.THROTTLE limits a key in one command": {
			"EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO", "SCRIPT", "FCALL",
			"FUNCTION",
		},
		"there are no transactions; send the commands in one pipeline": {"MULTI", "EXEC", "DISCARD", "WATCH", "UNWATCH"},
		"CL.THROTTLE limits a key without a list of its calls":         {"ZADD", "ZCARD", "ZREMRANGEBYSCORE", "ZCOUNT", "ZRANGE"},
		"use SET with the options EX, PX, NX or XX":                    {"SETEX", "PSETEX", "SETNX", "GETSET", "GETEX"},
		"use SET for each key, in one pipeline":                        {"MSET", "MSETNX"},
		"use DEL":                                                      {"UNLINK", "GETDEL"},
		"use SCAN":                                                     {"KEYS", "DBSIZE", "RANDOMKEY"},
		"use SCAN and DEL":                                             {"FLUSHDB", "FLUSHALL"},
		"use EXPIRE or PEXPIRE":                                        {"EXPIREAT", "PEXPIREAT"},
		"use INCRBY with a smaller unit":                               {"INCRBYFLOAT"},
		"store the whole value with SET": {
			"HSET", "HGET", "HGETALL", "HMGET", "HMSET", "HINCRBY", "LPUSH",
			"RPUSH", "SADD", "APPEND", "SETRANGE",
		},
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
	cmd, known := commands[string(name)]
	if !known {
		c.flushWrites()
		c.became(api.GatewayRejected)
		c.out.fail("ERR", unknownCommand(name))
		return
	}
	if cmd.needs != access.Store { // the replies of writes wait for the disk together
		c.flushWrites()
	}
	tenant, admitted := "", true
	if cmd.needs != access.Open {
		tenant, admitted = c.admit(cmd.needs)
	}
	switch {
	case !admitted:
	case len(args) < cmd.least || cmd.most > 0 && len(args) > cmd.most:
		c.reject("wrong number of arguments for '%s' command", bytes.ToLower(name))
	default:
		if err := c.permitKeys(&cmd, args); err != nil {
			c.refuse(err)
			return
		}
		cmd.run(c, tenant, args)
	}
}

// permitKeys checks the keys of a command for the store, and counts each as a request. SCAN has no keys, and restricts its prefix.
func (c *conn) permitKeys(cmd *command, args [][]byte) error {
	if cmd.needs != access.Read && cmd.needs != access.Store || string(args[0]) == "SCAN" {
		return nil
	}
	keys, use := args[1:2], api.Writing
	switch {
	case string(args[0]) == "DEL":
		keys, use = args[1:], api.Deleting
	case cmd.needs == access.Read: // these commands have no other arguments
		keys, use = args[1:], api.Reading
	}
	for _, key := range keys {
		if err := api.PermitKey(c.caller, alias(key), use); err != nil {
			return err
		}
	}
	return c.server.Gateway.AdmitMore(c.caller, len(keys)-1, c.now)
}

// reject replies that a command is invalid.
func (c *conn) reject(format string, args ...any) {
	c.flushWrites()
	c.became(api.GatewayRejected)
	c.out.fail("ERR", fmt.Sprintf(format, args...))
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
	caller, err := c.server.Gateway.Identify(key, c.local, c.now)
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
	c.key, c.caller, c.failed, c.known = slices.Clone(key), caller, nil, true
	return true
}

func runQuit(c *conn, _ string, _ [][]byte) {
	c.out.ok()
	c.closes = true
}

// runPing answers PING and ECHO.
func runPing(c *conn, _ string, args [][]byte) {
	if len(args) == 1 {
		c.out.simple("PONG")
		return
	}
	c.out.bulk(args[1])
}

func runSelect(c *conn, _ string, args [][]byte) {
	if string(args[1]) != "0" {
		c.reject("there is only database 0; use a prefix for the names of keys, or a tenant with its own API key")
		return
	}
	c.out.ok()
}

func runClient(c *conn, _ string, args [][]byte) {
	switch sub := option(args[1]); sub {
	case "ID":
		c.out.integer(c.id)
	case "GETNAME":
		c.out.text(c.name)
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

func runInfo(c *conn, _ string, _ [][]byte) {
	c.out.text("# Server\r\nredis_version:" + redisVersion + "\r\nredis_mode:standalone\r\nclawd_version:" + c.server.Version +
		"\r\n\r\n# Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\n")
}

// runConfig answers CONFIG GET: no setting of Redis exists.
func runConfig(c *conn, _ string, args [][]byte) {
	if option(args[1]) != "GET" {
		c.reject("settings cannot be changed here: use the flags of clawd serve")
		return
	}
	c.out.pairs(0)
}

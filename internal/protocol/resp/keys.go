package resp

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/api"
)

var (
	errNoNumber = api.Invalid("value", "is not an integer or out of range")
	errNoFloat  = api.Invalid("value", "is not a valid float")
	errSet      = &codedError{"WRONGTYPE", "the key holds a set: use the HTTP API for it"}
)

// parseInteger accepts only the shortest form of a number, as Redis does.
func parseInteger(arg []byte) (int64, bool) {
	n, err := strconv.ParseInt(alias(arg), 10, 64)
	return n, err == nil && (len(arg) == 1 || arg[0] != '+' && bytes.TrimPrefix(arg, []byte{'-'})[0] != '0')
}

// read reads a key, in the present transaction if there is one.
func (c *conn) read(key string) (rec api.Record, found bool, err error) {
	if c.tx != nil {
		rec, found, err = c.tx.Get(key)
		if e := c.running; e != nil && !found && e.program.counts {
			e.missed = append(e.missed, key)
		}
		return rec, found, err
	}
	if rec, err = c.server.Store.GetKey(c.server.ctx, c.tenant, key); errors.Is(err, api.ErrNotFound) {
		return rec, false, nil
	}
	return rec, err == nil, err
}

// readHead is read for a command that needs no value.
func (c *conn) readHead(key string) (rec api.Record, found bool, err error) {
	if c.tx != nil {
		return c.read(key)
	}
	if rec, err = c.server.Store.HeadKey(c.server.ctx, c.tenant, key); errors.Is(err, api.ErrNotFound) {
		return rec, false, nil
	}
	return rec, err == nil, err
}

// readValue returns the value of a key as text.
func (c *conn) readValue(key string) (rec api.Record, found bool, err error) {
	if rec, found, err = c.read(key); found && rec.Set {
		return rec, false, errSet
	}
	if found && rec.Counter {
		rec.Value = strconv.AppendInt(nil, rec.Number, 10)
	}
	if c.running.readsAsZero(key) {
		rec.Value = []byte{'0'}
	}
	c.running.noteRead(key, found)
	c.noteValueRead(key)
	return rec, found, err
}

func (c *conn) replyValue(rec *api.Record, found bool) {
	if found {
		c.out.bulk(rec.Value)
	} else {
		c.out.null()
	}
}

// doGet answers GET key.
func doGet(c *conn, keys []string, _ [][]byte) error {
	rec, found, err := c.readValue(keys[0])
	c.replyValue(&rec, found)
	return err
}

// doMultiGet answers MGET key... Outside a transaction, it sends a long reply while it reads.
func doMultiGet(c *conn, keys []string, _ [][]byte) error {
	c.out.array(len(keys))
	for _, key := range keys {
		start := len(c.out.b)
		rec, found, err := c.readValue(key)
		if err == nil || errors.Is(err, errSet) {
			c.replyValue(&rec, found)
			err = c.acquireReplyMemory()
		}
		if err != nil {
			if c.tx != nil {
				return err
			}
			c.dropReply(start)
			c.fail(err)
		}
		if c.tx != nil && len(c.out.b) > maxReplyBytes {
			return errLongReply
		}
		if c.tx == nil && len(c.out.b) >= pipeBuffer && !c.send() {
			c.closes = true
			break
		}
	}
	return nil
}

// maxExistsBytes bounds the values that one EXISTS loads. Unlike those of MGET, the client does not have to receive them.
const maxExistsBytes = 64 << 20

// doExists answers EXISTS key... It reads a repeated key once.
func doExists(c *conn, keys []string, args [][]byte) error {
	n := int64(0)
	loaded := 0
	exists := map[string]bool{}
	for i, key := range keys {
		found, known := exists[key]
		if !known {
			if loaded > maxExistsBytes {
				return api.Invalid("keys", "have more than %d bytes of values: send EXISTS with fewer keys", maxExistsBytes)
			}
			rec, there, err := c.readOrThrottled(key, args[1+i])
			if err != nil {
				return err
			}
			found, exists[key], loaded = there, there, loaded+len(rec.Value)
		}
		if found {
			n++
		}
	}
	c.out.integer(n)
	return nil
}

func doType(c *conn, keys []string, args [][]byte) error {
	rec, found, err := c.readOrThrottled(keys[0], args[1])
	if found {
		c.out.simple(typeOf(&rec))
	} else {
		c.out.simple("none")
	}
	return err
}

func typeOf(rec *api.Record) string {
	if rec.Set {
		return "set"
	}
	return "string"
}

func doLength(c *conn, keys []string, _ [][]byte) error {
	rec, _, err := c.readValue(keys[0])
	c.out.integer(int64(len(rec.Value)))
	return err
}

// setting is the options of SET and GETEX.
type setting struct {
	expiry          string // the option that says what becomes of it
	expiresAt       int64
	nx, xx, replies bool // replies: with the old value
}

// parseSetting reads options of a command, which has those in known.
func (c *conn) parseSetting(command, known string, options [][]byte) (s setting, err error) {
	var time []byte
	for i := 0; i < len(options); i++ {
		upper(options[i])
		switch word := alias(options[i]); {
		case !hasWord(known, word):
			return s, api.Invalid(command, "has the options %s only", known)
		case word == "NX":
			s.nx = true
		case word == "XX":
			s.xx = true
		case word == "GET":
			s.replies = true
		case s.expiry != "" && s.expiry != word:
			return s, api.Invalid(command, "has a syntax error: want one option for the expiry")
		case word == "KEEPTTL" || word == "PERSIST":
			s.expiry = word
		case i+1 == len(options):
			return s, api.Invalid(command, "has a syntax error: want a time after %s", word)
		default:
			i++
			s.expiry, time = word, options[i]
		}
	}
	if s.nx && s.xx {
		return s, api.Invalid(command, "accepts NX or XX, not both")
	}
	if time != nil {
		s.expiresAt, err = c.parseLifetime(time, s.expiry[0] == 'E', strings.HasSuffix(s.expiry, "AT"))
	}
	return s, err
}

func hasWord(words, word string) bool {
	for w := range strings.SplitSeq(words, " ") {
		if w == word {
			return true
		}
	}
	return false
}

const setOptions = "NX EX PX XX GET EXAT PXAT KEEPTTL"

// doSet answers SET key value [NX | XX] [GET] [EX seconds | PX ms | EXAT time | PXAT time | KEEPTTL].
func doSet(c *conn, keys []string, args [][]byte) error {
	s, err := c.parseSetting("SET", setOptions, args[3:])
	if err != nil {
		return err
	}
	done, err := c.set(keys[0], args[2], &s)
	switch {
	case s.replies:
	case done:
		c.out.ok()
	default:
		c.out.null()
	}
	return err
}

// set stores a value if the conditions allow it. If the setting says so, it replies with the old value.
func (c *conn) set(key string, value []byte, s *setting) (done bool, err error) {
	number, first := c.opensWindow(key, value, s)
	overwrites := c.running.overwrites(key) && c.server.Store.Clustered()
	replacesRead := overwrites || c.hasReadValue(key) || s.replies && c.server.Store.Clustered()
	var old api.Record
	var found bool
	optionNeedsOld := s.nx || s.xx || s.replies || s.expiry == "KEEPTTL"
	if optionNeedsOld || first || replacesRead {
		if old, found, err = c.tx.Get(key); err != nil {
			return false, err
		}
	}
	if s.replies {
		if old.Set {
			return false, errSet
		}
		if old.Counter {
			old.Value = strconv.AppendInt(nil, old.Number, 10)
		}
		c.replyValue(&old, found)
	}
	if s.nx && found || s.xx && !found {
		return false, nil
	}
	if overwrites && c.remote == nil {
		return false, c.running.overwriteError()
	}
	if s.nx {
		c.running.noteTaken(key, value)
	}
	if s.expiry == "KEEPTTL" && found {
		s.expiresAt = old.ExpiresAt
	}
	switch {
	case s.expiresAt != 0 && s.expiresAt <= c.millis():
		_, err = c.tx.Delete(key)
	case first && !found:
		c.running.noteWindow(key, number)
		if _, err = c.tx.Increment(key, number); err == nil && s.expiresAt != 0 {
			_, err = c.tx.Expire(key, s.expiresAt)
		}
	case replacesRead && found:
		err = c.replaceRead(key, &old, value, s.expiresAt)
	case replacesRead && string(value) == "0" && s.expiresAt == 0: // a value would erase the first increments of other nodes
		_, err = c.tx.Increment(key, 0)
	default:
		err = c.tx.Set(key, slices.Clone(value), s.expiresAt)
	}
	return true, err
}

// replaceRead replaces a value that the client has read, and keeps the increments that are still on
// their way from other nodes. Suppose that "GETSET calls 0" finds 70 while another node has counted
// 2 more. The command subtracts 70, so the next GETSET gets those 2.
func (c *conn) replaceRead(key string, old *api.Record, value []byte, expiresAt int64) error {
	n, isWhole := parseInteger(value)
	if !isWhole {
		return c.tx.Set(key, slices.Clone(value), expiresAt)
	}
	adjusted, err := c.tx.AdjustCounter(key, n)
	keepsExpiry := expiresAt == old.ExpiresAt
	switch {
	case err != nil:
	case adjusted && !keepsExpiry:
		_, err = c.tx.Expire(key, expiresAt)
	case adjusted:
	case keepsExpiry && bytes.Equal(value, old.Value): // another node may have made a counter of it
	default:
		err = c.tx.Set(key, slices.Clone(value), expiresAt)
	}
	return err
}

// doSetExpiring answers SETEX and PSETEX key time value.
func doSetExpiring(c *conn, keys []string, args [][]byte) error {
	at, err := c.parseLifetime(args[2], args[0][0] == 'S', false)
	if err == nil {
		_, err = c.set(keys[0], args[3], &setting{expiresAt: at})
	}
	c.out.ok()
	return err
}

// doGetSet answers GETSET key value.
func doGetSet(c *conn, keys []string, args [][]byte) error {
	_, err := c.set(keys[0], args[2], &setting{replies: true})
	return err
}

// doMultiSet answers MSET key value...
func doMultiSet(c *conn, keys []string, args [][]byte) error {
	c.out.ok()
	return c.setAll(keys, args)
}

// doSetNew answers SETNX and MSETNX key value...: 1 if none of the keys existed.
func doSetNew(c *conn, keys []string, args [][]byte) error {
	for _, key := range keys {
		if _, found, err := c.tx.Get(key); found || err != nil {
			c.out.integer(0)
			return err
		}
	}
	for i, key := range keys {
		c.running.noteTaken(key, args[2+2*i])
	}
	c.out.integer(1)
	return c.setAll(keys, args)
}

func (c *conn) setAll(keys []string, args [][]byte) error {
	for i, key := range keys {
		if _, err := c.set(key, args[2+2*i], &setting{}); err != nil {
			return err
		}
	}
	return nil
}

// doGetDelete answers GETDEL key.
func doGetDelete(c *conn, keys []string, args [][]byte) error {
	err := doGet(c, keys, args)
	if err == nil {
		_, err = c.deleteRead(keys[0])
	}
	return err
}

// doDelete answers DEL and UNLINK key...
func doDelete(c *conn, keys []string, args [][]byte) error {
	n := int64(0)
	for i, key := range keys {
		found, err := c.delete(key)
		if err != nil {
			return err
		}
		throttled, err := c.deleteThrottled(args[1+i])
		if err != nil {
			return err
		}
		if found || throttled {
			n++
		}
	}
	c.out.integer(n)
	return nil
}

func (c *conn) delete(key string) (found bool, err error) {
	switch {
	case !c.reachesKey(key): // the scope has only the agent of that name
		return false, nil
	case c.hasReadValue(key):
		return c.deleteRead(key)
	case c.tx != nil:
		return c.tx.Delete(key)
	}
	err = c.transact(func() (err error) {
		found, err = c.tx.Delete(key)
		return err
	})
	c.wrote = c.wrote || found && err == nil // also if the store answers before the disk
	return found, err
}

const incrementCommands = "INCR INCRBY DECR DECRBY"

// parseIncrement returns what one of the incrementCommands adds.
func parseIncrement(args [][]byte) (by int64, ok bool) {
	by, ok = 1, true
	if len(args) == 3 {
		by, ok = parseInteger(args[2])
	}
	if args[0][0] == 'D' {
		by, ok = -by, ok && by != math.MinInt64
	}
	return by, ok
}

// doIncrement answers the incrementCommands.
func doIncrement(c *conn, keys []string, args [][]byte) error {
	by, ok := parseIncrement(args)
	if !ok {
		return errInteger
	}
	n, err := c.tx.Increment(keys[0], by)
	if errors.Is(err, api.ErrConflict) {
		if rec, _, _ := c.tx.Get(keys[0]); rec.Set {
			return errSet
		}
		return errNoNumber
	}
	if err == nil {
		c.endWindow(keys[0])
	}
	c.running.noteRead(keys[0], true)
	c.running.noteIncrement(keys[0], n)
	c.out.integer(n)
	return err
}

// incrementDecimal answers INCRBYFLOAT on a cluster, where the increments of all nodes have to add up.
func (c *conn) incrementDecimal(key string, amount []byte) error {
	sum, err := c.tx.IncrementDecimal(key, amount)
	if errors.Is(err, api.ErrConflict) {
		if rec, _, _ := c.tx.Get(key); rec.Set {
			return errSet
		}
		return errNoFloat
	}
	if err == nil {
		c.endWindow(key)
	}
	c.running.noteRead(key, true)
	c.running.noteCounter(key)
	c.out.text(sum)
	return err
}

// doIncrementFloat answers INCRBYFLOAT key amount. A node without peers overwrites the value, with the precision of Redis.
func doIncrementFloat(c *conn, keys []string, args [][]byte) error {
	if c.server.Store.Clustered() {
		return c.incrementDecimal(keys[0], args[2])
	}
	rec, found, err := c.readValue(keys[0])
	if err != nil {
		return err
	}
	if !found {
		rec = api.Record{Value: []byte{'0'}}
	}
	sum, by := parseFloat(rec.Value), parseFloat(args[2])
	if sum == nil || by == nil {
		return errNoFloat
	}
	const decimals = 17
	text := bytes.TrimSuffix(bytes.TrimRight(sum.Add(sum, by).Append(nil, 'f', decimals), "0"), []byte{'.'})
	if string(text) == "-0" {
		text = text[1:]
	}
	c.out.bulk(text)
	if err := c.tx.Set(keys[0], text, rec.ExpiresAt); err != nil {
		return err
	}
	c.endWindow(keys[0])
	return nil
}

// parseFloat returns a number with the precision of the long double in which Redis adds, or nil.
func parseFloat(text []byte) *big.Float {
	const longest, mantissaBits = 400, 64
	if len(text) > longest {
		return nil
	}
	rounded, err := strconv.ParseFloat(alias(text), 64) // ParseFloat bounds the exponent.
	if err != nil || math.IsInf(rounded, 0) {
		return nil
	}
	if rounded == 0 {
		text = []byte{'0'}
	}
	f, _, _ := big.ParseFloat(alias(text), 10, mantissaBits, big.ToNearestEven)
	return f
}

package resp

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/openclaw/clawd/internal/protocol/resp/script"
)

// A script that counts often opens a window with SET, and increments the key only in its later calls. The number that it stores has two
// parts: where the window starts, and the cost of the first call. For SET key cost, the start is 0; for SET key limit-cost, it is the
// limit. If several nodes open the window at once, the costs must add up, and the start must count once.
//
// So on a cluster, such a SET is an increment. After the script, a second run without effects shows what its next call would add to
// the key. That is the cost, and the rest is the start.
//
// A script also stores numbers that it never increments, such as the time at which its window has
// begun. Three nodes would triple that time, so such a number becomes a value again. The second run
// alone cannot tell: it also leaves a count alone if the first call has used up the limit. So a
// third run finds 0 in those keys, and a key is a value if that run does not increment it either.

// window is a key that the running script has opened.
type window struct {
	key       string
	number    int64
	counted   bool // the script has added a whole number since, so the number has no cost in it
	isCounter bool // the script, or a rehearsal of it, has incremented the key in any way
}

// maxWindowStart bounds the number of a window, so that the sum of all nodes stays in range.
const maxWindowStart = 1 << 53

// opensWindow reports whether SET opens a window with a value, provided that the key is absent.
func (c *conn) opensWindow(key string, value []byte, s *setting) (n int64, opens bool) {
	e := c.running
	if e == nil {
		return 1, string(value) == "1" && s.nx && s.expiresAt != 0 && djangoWindow.MatchString(key)
	}
	n, whole := parseInteger(value)
	switch {
	case !whole || !e.program.counts || n <= -maxWindowStart || n >= maxWindowStart:
		return 0, false
	case n == 1 && e.program.countsCalls:
		return 1, true
	}
	return n, (s.nx || slices.Contains(e.missed, key)) && c.server.Store.Clustered()
}

// noteWindow records that a script, if one runs, has opened a window.
func (e *evaluation) noteWindow(key string, n int64) {
	if e != nil && e.c.server.Store.Clustered() {
		e.windows = append(e.windows, window{key: key, number: n})
	}
}

// noteIncrement records that a script, if one runs, has added a whole number to a key.
func (e *evaluation) noteIncrement(key string, sum int64) {
	if e == nil {
		return
	}
	e.lastSum, e.hasSum = sum, true
	for i := range e.windows {
		if w := &e.windows[i]; w.key == key {
			w.counted, w.isCounter = true, true
		}
	}
}

// noteCounter records that a script, if one runs, increments a key.
func (e *evaluation) noteCounter(key string) {
	for i := 0; e != nil && i < len(e.windows); i++ {
		e.windows[i].isCounter = e.windows[i].isCounter || e.windows[i].key == key
	}
}

// readsAsZero reports whether a rehearsal runs that is to find 0 in a key.
func (e *evaluation) readsAsZero(key string) bool {
	return e != nil && e.rehearsesZero && slices.ContainsFunc(e.windows, func(w window) bool { return w.key == key && !w.isCounter })
}

// shareWindows tells the store the starts of the windows that a script has opened.
func (e *evaluation) shareWindows(q script.Request) error {
	if len(e.windows) == 0 {
		return nil
	}
	var costs map[string]int64
	if slices.ContainsFunc(e.windows, func(w window) bool { return !w.counted }) {
		costs = e.rehearse(q)
	}
	if slices.ContainsFunc(e.windows, func(w window) bool { return !w.isCounter }) {
		e.rehearsesZero = true
		e.rehearse(q)
	}
	for _, w := range e.windows {
		var err error
		if !w.isCounter {
			err = e.storeAsValue(w.key)
		} else if start := e.startOf(w, costs); start != 0 {
			err = e.c.tx.CountOnce(w.key, start)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// startOf returns the part of a window's number that counts once.
func (e *evaluation) startOf(w window, costs map[string]int64) int64 {
	cost, known := costs[w.key]
	switch {
	case w.number == 1 && e.program.countsCalls:
		return 0
	case w.counted:
		return w.number
	case known:
		return w.number - cost
	case e.program.countsDown:
		return w.number
	}
	return 0 // The next call would be denied. Of the two readings, this one never allows too much.
}

// storeAsValue replaces the counter of a window by its number, unless the script has replaced it.
func (e *evaluation) storeAsValue(key string) error {
	rec, _, err := e.c.tx.Get(key)
	if err != nil || !rec.Counter {
		return err
	}
	return e.c.tx.Set(key, strconv.AppendInt(nil, rec.Number, 10), rec.ExpiresAt)
}

// rehearse runs the script again without effects, and returns its first increment of each key.
func (e *evaluation) rehearse(q script.Request) (costs map[string]int64) {
	next := &rehearsal{e: e, costs: make(map[string]int64)}
	q.Host = next
	_, _ = e.program.script.Run(q, nil) // the increments up to an error are all that can be known
	return next.costs
}

// rehearsal is the host of a run without effects. It implements script.Host.
type rehearsal struct {
	e     *evaluation
	costs map[string]int64 // the first increment of each key
}

var errRehearsed = errors.New("the script has incremented all of its windows")

// Call executes reads, and gives writes the replies that they usually have.
func (r *rehearsal) Call(args [][]byte) ([]byte, error) {
	e := r.e
	cmd, err := e.permit(args)
	switch {
	case err != nil:
		return nil, err
	case !cmd.writes():
		requests := e.requests
		reply, err := e.Call(args)
		e.requests = requests
		return reply, err
	case hasWord(incrementCommands, alias(args[0])):
		e.noteCounter(e.keys[0])
		return r.increment(e.keys[0], args)
	case string(args[0]) == "INCRBYFLOAT":
		e.noteCounter(e.keys[0])
		return []byte("$1\r\n1\r\n"), nil
	case string(args[0]) != "SET":
		return []byte(":1\r\n"), nil
	}
	if _, found, _ := e.c.tx.Get(e.keys[0]); found && slices.ContainsFunc(args[3:], func(arg []byte) bool { return option(arg) == "NX" }) {
		return []byte("$-1\r\n"), nil
	}
	return []byte("+OK\r\n"), nil
}

func (r *rehearsal) increment(key string, args [][]byte) ([]byte, error) {
	by, ok := parseIncrement(args)
	if !ok || math.Abs(float64(by)) >= maxWindowStart {
		return nil, errInteger
	}
	if _, known := r.costs[key]; !known {
		r.costs[key] = by
	}
	open := func(w window) bool {
		_, known := r.costs[w.key]
		return !known
	}
	if !slices.ContainsFunc(r.e.windows, open) {
		return nil, errRehearsed
	}
	rec, _, err := r.e.c.tx.Get(key)
	var out reply
	out.integer(rec.Number + by)
	return out.b, err
}

//go:build system

package abuse

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// callers is how many calls at a limit are made at once.
const callers = 8

// limit is one of docs/reference/maximums.md.
type limit struct {
	name string
	// prepare fills the node. It may be nil.
	prepare func() error
	// at makes a call that is as large as the limit allows. If invalid is set, its content is as costly to refuse as can be.
	at      func(caller int) reply
	invalid bool
	// above makes a call that is just too large, and the refusal must contain named. It may be nil.
	above func() reply
	named string
	// release ends the calls that stay open. It may be nil.
	release func()
	// separate limits are not reached together with the others: they need more than an API key, or start callers of their own.
	separate bool
}

func TestASmallNodeStaysWithinItsMemoryAtEachLimit(t *testing.T) {
	n := newSmallNode(t)
	for _, l := range n.limits(t) {
		t.Run(l.name, func(t *testing.T) {
			if err := l.fill(); err != nil {
				t.Fatal(err)
			}
			defer l.end()
			var err error
			visit := n.neighbour.during(func() { err = l.reach() })
			if err = errors.Join(err, visit.failed, l.exceed()); err != nil {
				t.Error(err)
			}
			peak := n.memory.peak()
			n.memory.reset()
			if peak > smallMemory {
				t.Errorf("the node took %d MiB", peak>>20)
			}
			t.Logf("%d MiB", peak>>20)
		})
	}
}

func (l *limit) fill() error {
	if l.prepare == nil {
		return nil
	}
	return l.prepare()
}

func (l *limit) end() {
	if l.release != nil {
		l.release()
	}
}

// reach makes the calls at the limit. The node may put off calls that exceed the share of the tenant, but must then serve one that comes
// alone.
func (l *limit) reach() error {
	replies := make([]reply, callers)
	var group sync.WaitGroup
	for i := range replies {
		group.Go(func() { replies[i] = l.at(i) })
	}
	group.Wait()
	replies = slices.DeleteFunc(replies, putOff)
	for deadline := time.Now().Add(time.Minute); len(replies) == 0; {
		// The node frees the memory of a call a moment after its answer.
		if r := l.at(0); !putOff(r) || time.Now().After(deadline) {
			replies = append(replies, r)
		}
	}
	for _, r := range replies {
		if served := r.status/100 == 2 || l.invalid && r.status/100 == 4 && r.status != http.StatusRequestEntityTooLarge; !served {
			return fmt.Errorf("at the limit, the answer is %v", r)
		}
	}
	return nil
}

func putOff(r reply) bool { return r.status == http.StatusServiceUnavailable || r.status == 0 }

func (l *limit) exceed() error {
	if l.above == nil {
		return nil
	}
	if r := l.above(); r.status < http.StatusBadRequest || !strings.Contains(r.text, l.named) {
		return fmt.Errorf("above the limit, the answer is %v, want a refusal with %q", r, l.named)
	}
	return nil
}

func (n *smallNode) limits(tb testing.TB) []limit {
	tb.Helper()
	all := slices.Concat(n.countLimits(), n.redisLimits(), n.gatewayLimits(), n.routeLimits(tb), n.crowdLimits(), n.storedLimits())
	return slices.DeleteFunc(all, func(l limit) bool { return !strings.Contains(l.name, *only) })
}

// lists are the members that the large bodies have their lists in.
var lists = map[string]string{
	"POST /v1/consume": "checks", "POST /v1/usage": "events", "POST /v1/feedback": "reports", "POST /v1/changes": "put",
	"POST /v1/effects": "put", "POST /v1/kv": "operations", "POST /v1/kv/{key}/add": "members", "POST /v1/kv/{key}/remove": "members",
	"PUT /v1/kv/{key}": "anything", "POST /v1/lineup": "members", "POST /v1/assignments": "assignments",
	"POST /v1/hold-batch": "calls",
}

var (
	pathLine   = regexp.MustCompile(`^  (/\S*):$`)
	methodLine = regexp.MustCompile(`^    (get|put|post|delete):$`)
	parameter  = regexp.MustCompile(`\{\w+\}`)
	bodyLimit  = regexp.MustCompile(`larger than (\d+) bytes`)
)

// routes returns the routes of the node's contract that clients may call, and whether each has a body.
func (n *smallNode) routes() (routes []string, hasBody map[string]bool) {
	hasBody = make(map[string]bool)
	var path string
	for line := range strings.SplitSeq(n.call("GET /openapi.yaml", "").text, "\n") {
		if m := pathLine.FindStringSubmatch(line); m != nil {
			path = m[1]
		} else if m := methodLine.FindStringSubmatch(line); m != nil {
			routes = append(routes, strings.ToUpper(m[1])+" "+path)
		} else if strings.HasPrefix(line, "      requestBody:") && len(routes) > 0 {
			hasBody[routes[len(routes)-1]] = true
		}
	}
	ofPeers := func(route string) bool {
		_, path, _ := strings.Cut(parameter.ReplaceAllString(route, "x"), " ")
		return n.send("http", n.admin, "OPTIONS "+path, "").status == http.StatusNotFound
	}
	return slices.DeleteFunc(routes, ofPeers), hasBody
}

// routeLimits has the size of the body for each route of the contract, or the length of a name if the route has no body.
func (n *smallNode) routeLimits(tb testing.TB) (all []limit) {
	tb.Helper()
	routes, hasBody := n.routes()
	if len(routes) < 70 {
		tb.Fatalf("the contract has only %d routes", len(routes))
	}
	var small []limit
	for _, route := range routes {
		if !hasBody[route] {
			if l, ok := n.nameLimit(route); ok {
				small = append(small, l)
			}
			continue
		}
		path, key := parameter.ReplaceAllString(route, "0123456789abcdef"), n.key // which is also the ID of a key
		r := n.announce("http", key, path, 1<<30)
		if r.status == http.StatusForbidden {
			key = n.admin
			r = n.announce("http", key, path, 1<<30)
		}
		m := bodyLimit.FindStringSubmatch(r.text)
		if m == nil {
			tb.Errorf("%s answers a body of 1 GiB with %v", route, r)
			continue
		}
		size, _ := strconv.Atoi(m[1])
		member, large := lists[route]
		if !large && size > 64<<10 {
			tb.Errorf("%s takes %d bytes: add the member of its list to lists", route, size)
		}
		element := "{}" // the most values for a size
		if member == "members" {
			element = `""`
		}
		body := sync.OnceValue(func() string {
			text := list(member, (size-len(member)-10)/3, func(int) string { return element })
			return text + strings.Repeat(" ", size-len(text))
		})
		l := limit{
			name: "body of " + strings.ReplaceAll(route, "/", " "), invalid: true, named: m[0],
			at:    func(int) reply { return n.send("http", key, path, body()) },
			above: func() reply { return n.announce("http", key, path, size+1) },
		}
		if large {
			all = append(all, l)
		} else {
			small = append(small, l)
		}
	}
	return append(all, together("all other routes", small))
}

// nameLimit calls a route with the longest name. It leaves out endless streams.
func (n *smallNode) nameLimit(route string) (l limit, ok bool) {
	named := func(length int) string { return parameter.ReplaceAllString(route, strings.Repeat("n", length)) }
	longest := 128
	if strings.Contains(route, "{key}") {
		longest = 1024
	}
	l = limit{name: route, invalid: true, at: func(int) reply { return n.call(named(longest), "") }}
	if parameter.MatchString(route) && !strings.Contains(route, "{id}") && !strings.Contains(route, "{tenant}") {
		l.above = func() reply { return n.call(named(longest+1), "") }
		l.named = strconv.Itoa(longest)
	}
	return l, !strings.Contains(route, "stream")
}

// together makes one limit of many whose calls are small.
func together(name string, parts []limit) limit {
	each := func(check func(*limit) error) reply {
		var errs []error
		for i := range parts {
			if err := check(&parts[i]); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", parts[i].name, err))
			}
		}
		if len(errs) > 0 {
			return reply{http.StatusInternalServerError, errors.Join(errs...).Error()}
		}
		return reply{status: http.StatusOK}
	}
	return limit{name: name, separate: true, at: func(caller int) reply {
		if caller > 0 {
			return reply{status: http.StatusOK} // The first caller starts eight for each part.
		}
		return each(func(l *limit) error { return errors.Join(l.reach(), l.exceed()) })
	}}
}

// list returns an object with one list.
func list(member string, length int, element func(i int) string) string {
	var b strings.Builder
	b.WriteString(`{"` + member + `":[`)
	for i := range length {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(element(i))
	}
	return b.String() + "]}"
}

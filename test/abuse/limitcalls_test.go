//go:build system

package abuse

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/openclaw/clawd/internal/net/holdstream"
)

// counted is a limit whose call takes a size. The refusal names the largest one.
func counted(name string, most int, call func(caller, size int) reply) limit {
	return limit{
		name: name, named: strconv.Itoa(most),
		at:    func(caller int) reply { return call(caller, most) },
		above: func() reply { return call(0, most+1) },
	}
}

func (l limit) naming(text string) limit {
	l.named = text
	return l
}

// longName returns a name of the greatest length.
func longName(i int) string { return fmt.Sprintf("%0128d", i) }

func succeeded(r reply) error {
	if r.status/100 != 2 {
		return fmt.Errorf("the node was not filled: %v", r)
	}
	return nil
}

// countLimits are the numbers of elements in valid requests.
func (n *smallNode) countLimits() []limit {
	post := func(name, path, member string, most int, element func(i int) string) limit {
		body := sync.OnceValue(func() string { return list(member, most, element) })
		return counted(name, most, func(_, size int) reply {
			if size > most {
				return n.call("POST "+path, list(member, size, element))
			}
			return n.call("POST "+path, body())
		})
	}
	value := strings.Repeat("v", 8000)
	reports := post("feedback reports", "/v1/feedback", "reports", 10_000, func(i int) string { return `{"pool":"` + longName(i) + `","requests":1}` })
	reports.invalid = true // The pools do not exist.
	policy := func(i int) string {
		return `{"name":"` + longName(i) + `","capacity":1,"refill_rate":1,"interval_seconds":1}`
	}
	change := post("policies of a change", "/v1/effects", "put", 9_999, policy).naming("10000") // The tenant has one policy already.
	if testing.Short() {                                                                        // Each of the full changes takes a second.
		change.at = post("", "/v1/effects", "put", 1000, policy).at
	}
	return []limit{
		post("checks of a batch", "/v1/consume", "checks", 10_000, func(i int) string { return `{"agent":"` + longName(i) + `"}` }),
		post("usage events", "/v1/usage", "events", 1000, func(i int) string {
			return fmt.Sprintf(`{"event_id":"%0512d","agent":"%s","model":"m","input_tokens":1}`, i, longName(i))
		}),
		reports,
		post("operations of a batch", "/v1/kv", "operations", 1000, func(i int) string {
			return fmt.Sprintf(`{"op":"put","key":"batch/%d","value":"%s"}`, i, value)
		}),
		post("members of a set", "/v1/kv/set/add", "members", 10_000, func(i int) string { return fmt.Sprintf(`"%0100d"`, i) }),
		change,
		counted("entries of a page", 1000, func(_, size int) reply { return n.call(fmt.Sprint("GET /v1/kv?values=true&limit=", size), "") }),
	}
}

func (n *smallNode) redisLimits() []limit {
	value := strings.Repeat("v", 1<<20)
	set := command("SET", "large", value)
	keys := make([]string, 4098)
	for i := range keys {
		keys[i] = fmt.Sprint("large/", i)
	}
	// The node refuses the next key when it has loaded more than 64 MiB. It loads no value above 16 KiB.
	exists := counted("values of EXISTS", 4097, func(_, size int) reply {
		return n.redis(command(append([]string{"EXISTS"}, keys[:size]...)...))
	}).naming("67108864")
	exists.prepare = func() error {
		for _, key := range keys {
			if err := succeeded(n.redis(command("SET", key, value[:16<<10]))); err != nil {
				return err
			}
		}
		return nil
	}
	return []limit{
		{
			name: "argument of Redis", named: "1048576",
			at:    func(int) reply { return n.redis(set) },
			above: func() reply { return n.redis("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048577\r\n") },
		},
		counted("arguments of Redis", 16_384, func(_, size int) reply {
			return n.redis(command(append([]string{"MGET"}, slices.Repeat([]string{"none"}, size-1)...)...))
		}),
		counted("transaction of Redis", 7, func(_, size int) reply {
			return n.redis(command("MULTI") + strings.Repeat(set, size) + command("EXEC"))
		}).naming("8 MiB"),
		counted("reply to a transaction", 3, func(_, size int) reply {
			return n.redis(set + command("MULTI") + strings.Repeat(command("GET", "large"), size) + command("EXEC"))
		}).naming("4 MiB"),
		exists,
		counted("text of a script", 16<<10, func(caller, size int) reply {
			script := fmt.Sprint("local f=", caller, ";") + strings.Repeat("f=function()end;", 1000)
			return n.redis(command("SCRIPT", "LOAD", script+strings.Repeat(" ", size-len(script))))
		}),
	}
}

// gatewayLimits are those of the remaining listeners.
func (n *smallNode) gatewayLimits() []limit {
	descriptors := func(count, valueBytes int) string {
		entry := field(1, "agent") + field(2, strings.Repeat("a", valueBytes))
		return field(1, "edge") + strings.Repeat(field(2, field(1, entry)), count)
	}
	const chatRoute, chatBytes = "POST /openai/v1/chat/completions", 32 << 20
	chat := sync.OnceValue(func() string {
		const head, tail = `{"model":"gpt-4o-mini","max_tokens":1,"messages":[{"role":"user","content":"`, `"}]}`
		return head + strings.Repeat("a", chatBytes-len(head)-len(tail)) + tail
	})
	page := sync.OnceValue(func() string {
		text := list("entries", 4<<20/3-10, func(int) string { return "{}" })
		return text + strings.Repeat(" ", 4<<20-len(text))
	})
	all := []limit{
		counted("descriptors of Envoy", 256, func(_, size int) reply { return n.envoy(descriptors(size, 100)) }),
		{
			name: "message of Envoy", invalid: true, named: "131072",
			at:    func(int) reply { return n.envoy(field(1, "edge") + strings.Repeat(field(2, ""), (128<<10-6)/2)) },
			above: func() reply { return n.envoy(descriptors(1, 128<<10)) },
		},
		{
			name: "call of a model", named: "32 MiB",
			at:    func(int) reply { return n.send("sidecar", n.key, chatRoute, chat(), "X-Clawd-Agent", "caller") },
			above: func() reply { return n.announce("sidecar", n.key, chatRoute, chatBytes+1, "X-Clawd-Agent: caller\r\n") },
		},
		{
			name: "body of a peer", invalid: true, separate: true, named: "larger than 4194304",
			at:    func(int) reply { return n.merge(page(), false) },
			above: func() reply { return n.merge(page()+" ", true) },
		},
		counted("line of a hold stream", holdstream.MaxCall, func(_, size int) reply { return n.holdLine(size) }),
	}
	var heads []limit
	for _, listener := range []string{"http", "admin", "check", "sidecar", "peer"} {
		head := func(size int) reply {
			return n.announce(listener, n.key, "GET /livez", 0, "X-Clawd-Agent: a\r\nX-Filler: "+strings.Repeat("f", size)+"\r\n")
		}
		heads = append(heads, limit{
			name: listener, invalid: true, named: "Header Fields Too Large",
			at:    func(int) reply { return head(31 << 10) },
			above: func() reply { return head(37 << 10) }, // net/http adds 4 KiB to the limit
		})
	}
	return append(all, together("heads", heads))
}

// holdLine opens a hold with a line of a size, which includes its end.
func (n *smallNode) holdLine(size int) reply {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, res, err := websocket.Dial(ctx, "ws://"+n.addr["http"]+holdstream.Path, &websocket.DialOptions{
		HTTPClient: n.h1, Subprotocols: []string{holdstream.Protocol}, HTTPHeader: http.Header{"Authorization": {"Bearer " + n.key}},
	})
	if err != nil {
		return replyOf(res, err)
	}
	defer func() { _ = c.CloseNow() }()
	const call = `1 open streaming {"tokens":1,"ttl_seconds":1`
	if err := c.Write(ctx, websocket.MessageText, []byte(call+strings.Repeat(" ", size-len(call)-2)+"}\n")); err != nil {
		return failed(err)
	}
	_, line, err := c.Read(ctx)
	if err != nil {
		return reply{http.StatusBadRequest, err.Error()}
	}
	var number, status int
	_, _ = fmt.Sscan(string(line), &number, &status) // Any other line leaves the status 0.
	return reply{status, string(line)}
}

// storedLimits need a node with much in it. The short form only goes a part of the way, and so has no refusals.
func (n *smallNode) storedLimits() []limit {
	sessions := 0
	report := func(until int) error {
		for ; sessions < until; sessions += min(1000, until-sessions) {
			events := list("events", min(1000, until-sessions), func(i int) string {
				return fmt.Sprintf(`{"event_id":"s%d","agent":"busy","model":"m","session":"%064[1]d","input_tokens":1}`, sessions+i)
			})
			if err := succeeded(n.call("POST /v1/usage", events)); err != nil {
				return err
			}
		}
		return nil
	}
	const statement = "GET /v1/agents/busy/usage?group_by=session"
	afterOneMore := func(route string) func() reply {
		return func() reply {
			if err := report(sessions + 1); err != nil {
				return failed(err)
			}
			return n.call(route, "")
		}
	}
	items := limit{name: "items of a statement", at: func(int) reply { return n.call(statement, "") }}
	if testing.Short() {
		items.prepare = func() error {
			if err := report(2500); err != nil {
				return err
			}
			return n.comparePages(statement, sessions)
		}
		return []limit{items}
	}
	items.prepare = func() error { return errors.Join(n.fillWithSessions(), report(100_000)) }
	items.above, items.named = afterOneMore(statement), "100000"
	return []limit{items, {
		name: "sessions of a day", named: "134217",
		prepare: func() error { return report(134_217) },
		at:      func(int) reply { return n.call(statement+"&limit=1000", "") },
		above:   afterOneMore(statement + "&limit=1000"),
	}, n.holdLimit()}
}

// fillWithSessions gives one agent after another more usage rows than the node keeps in memory.
func (n *smallNode) fillWithSessions() error {
	const agents, batches, perBatch = 5, 100, 1000
	for batch := range agents * batches {
		events := list("events", perBatch, func(i int) string {
			const event = `{"event_id":"f%d","session":"%064[1]d","agent":"filler-%d","model":"m","input_tokens":1,"output_tokens":1}`
			return fmt.Sprintf(event, batch*perBatch+i, batch/batches)
		})
		if err := succeeded(n.call("POST /v1/usage", events)); err != nil {
			return err
		}
	}
	return nil
}

// comparePages checks that the pages of a statement have the items of the whole one, which is streamed.
func (n *smallNode) comparePages(route string, count int) error {
	type document struct {
		Items []json.RawMessage
		Next  string
	}
	var whole, pages document
	if err := json.Unmarshal([]byte(n.call(route, "").text), &whole); err != nil {
		return err
	}
	for after := ""; len(pages.Items) <= count; {
		var page document
		if err := json.Unmarshal([]byte(n.call(route+"&limit=400&after="+url.QueryEscape(after), "").text), &page); err != nil {
			return err
		}
		pages.Items = append(pages.Items, page.Items...)
		if after = page.Next; after == "" {
			break
		}
	}
	if len(whole.Items) != count || fmt.Sprintf("%s", pages.Items) != fmt.Sprintf("%s", whole.Items) {
		return fmt.Errorf("the statement has %d items and its pages have %d, want the same %d", len(whole.Items), len(pages.Items), count)
	}
	return nil
}

// holdLimit opens holds until the tenant has its share.
func (n *smallNode) holdLimit() limit {
	var opened atomic.Int64
	open := func() reply {
		return n.call(fmt.Sprintf("POST /v1/agents/holder-%d/reservations", opened.Add(1)%100), `{"tokens":1,"ttl_seconds":3600}`)
	}
	return limit{name: "open holds", above: open, named: "share of the open holds", at: func(int) reply {
		for opened.Load() < 1_000_000 && open().status == http.StatusCreated {
		}
		return n.call("GET /v1/agents/holder-0/reservations?limit=1000", "")
	}}
}

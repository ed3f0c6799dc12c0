//go:build system

package e2e

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

const undoSection = "Undo a deletion"

func TestRunbookUndoADeletion(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	_, nodes := started(t, "a", "b")
	run := func(script string) string { return string(o.shell("set -e; "+script, nodes[0])) }
	run(`clawd kv put config/limit 500; clawd kv incr config/runs; clawd kv put other old
		clawd policy set bots --match 'bot-*' --refill 10/1m; clawd policy set kept --refill 10/1m
		clawd team create research --budget 100/month; clawd team add research ada --budget 40/month --no-key`)
	_, err := nodes[0].Client.Agents.ConsumeAmounts(t.Context(), "ada", client.ConsumeRequest{Amounts: &wire.Amounts{Money: new(ratelimit.WholeQuantity(30))}})
	must(t, err)
	o.repeat(o.blocks["Back up and restore"][0], nodes[0], "")
	run(`clawd kv put other new; clawd policy set kept --refill 20/1m --yes`)
	const state = `clawd kv export; clawd policy list; clawd budget list -o json | grep -o '"left": *"[0-9.]*"'`
	want := run(state)
	run(`clawd kv delete --prefix config/; clawd policy delete bots --yes; clawd team remove ada --yes; clawd team delete research --yes`)

	addr, err := process.FreeAddr()
	must(t, err)
	here := strings.NewReplacer("/var/lib/clawd-backups", o.backups, "127.0.0.1:8090", addr)
	run(`trap 'kill $! 2>/dev/null || true; wait' EXIT; ` + here.Replace(strings.Join(o.blocks[undoSection], "")))

	if got := run(state); got != want {
		t.Errorf("after the runbook, the cluster has:\n%s\nwant:\n%s", got, want)
	}
	_, err = cluster.Converged(within(t, patience), nodes...)
	must(t, err)
}

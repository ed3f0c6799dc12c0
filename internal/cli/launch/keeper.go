package launch

import (
	"context"
	"crypto/rand"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/proc"
	"github.com/openclaw/clawd/internal/cli/launch/proxy"
	"github.com/openclaw/clawd/internal/cli/launch/runreport"
	"github.com/openclaw/clawd/internal/cli/launch/runstate"
	"github.com/openclaw/clawd/internal/cli/launch/shim"
	"github.com/openclaw/clawd/internal/cli/launch/sysnet"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/sidecar"
)

const (
	// holdTimeout is how long a call waits for the node, which may have to start again.
	holdTimeout = 10 * time.Second
	// drainTimeout limits the end of a run: half of it for calls that are still open, half for their usage.
	drainTimeout = 10 * time.Second
	// rateTimeout is how long a call waits for a budget that refills. Clients close a silent connection after a minute.
	rateTimeout = 50 * time.Second
	// statusFinal makes agents show a denial and stop, where 429 makes them sleep until the budget starts again.
	statusFinal = 402
)

// KeeperOptions tell a keeper where the budgets are.
type KeeperOptions struct {
	// Cluster has the budgets of the agent. Without it, the State has them.
	Cluster *runstate.Node
	// NodeCommand is as in runstate.Open.
	NodeCommand []string
}

// keeper serves the calls of an outermost run, and those of the runs inside it.
type keeper struct {
	KeeperOptions
	node     *runstate.Node  // has the budgets of the agent
	state    *runstate.State // nil with a cluster, unless the run has a budget of its own
	scratch  *runstate.Scratch
	clawd    string // starts this program for as long as the run lasts
	shelf    terms.Shelf
	outbound *proxy.Outbound
	// awaitsChatGPT reports that the proxy reads ChatGPT only for an inner run with a plan.
	awaitsChatGPT bool
	log           *runreport.Log
	root          *run
	account       account
	meter         *standalone.Sidecar
	proxy         *proxy.Proxy // nil = the run intercepts nothing

	openingState sync.Mutex

	mu     sync.Mutex
	nested map[string]*run // by session
	joined int             // nested runs whose programs have not ended
}

// Keep serves the run that has started this process, through its standard input and output. It returns when the program and the
// processes that it has left behind have ended. The process must exit afterwards.
func Keep(ctx context.Context, o KeeperOptions) error {
	const lastStream = 2
	proc.CloseInherited(lastStream)
	proc.IgnoreBrokenPipes() // The run may have been killed.
	// A supervisor signals all processes at once, and the program needs its proxy until it has ended.
	terminated, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	to, from := gob.NewEncoder(os.Stdout), gob.NewDecoder(os.Stdin)
	var request opening
	if err := from.Decode(&request); err != nil {
		return fmt.Errorf("only clawd run starts a keeper: %w", err)
	}
	k := &keeper{KeeperOptions: o, node: o.Cluster, shelf: runstate.Shelf(), nested: map[string]*run{}}
	if err := k.open(ctx, &request); err != nil {
		return to.Encode(start{Failure: remote(errors.Join(err, k.stopListening(ctx), k.release(ctx)))})
	}
	k.root.awaitProgram(to, from)

	survivors := k.root.family.AwaitStragglers(terminated)
	if survivors == 0 && !k.hasNestedRuns() {
		err := k.stopListening(ctx)
		report, readErr := k.report(ctx, k.root)
		return to.Encode(ending{report, remote(errors.Join(err, readErr, k.release(ctx)))})
	}
	report, err := k.report(ctx, k.root)
	report.Survivors = max(survivors, 1)
	_ = to.Encode(ending{report, remote(errors.Join(err, k.meter.Unrecorded()))}) // The run may have been killed.
	k.root.family.AwaitSurvivors(terminated, k.hasNestedRuns)
	k.restoreLogins()
	return errors.Join(k.stopListening(ctx), k.release(ctx))
}

// open finds the providers of the program, stores the budgets, and listens.
func (k *keeper) open(ctx context.Context, request *opening) (err error) {
	if err := proc.HideMemory(); err != nil {
		return err
	}
	// Sessions are named by their time, so that a statement lists runs in their order.
	session := time.Now().UTC().Format("20060102-150405-") + strings.ToLower(rand.Text()[:6])
	r, err := newRun(request, session)
	if err != nil {
		return err
	}
	k.root = r
	if k.scratch, err = runstate.OpenScratch(); err != nil {
		return err
	}
	if k.clawd, err = shim.KeepClawd(k.scratch.Dir); err != nil {
		return err
	}
	if k.Cluster == nil {
		if err := k.openState(ctx); err != nil {
			return err
		}
		k.node = &k.state.Node
	}
	k.nameAgent(ctx, r)
	r.Plan = k.shelf.Share(r.Agent, r.Plan)
	if r.wiring, err = r.program.Wire(r.startOptions()); err != nil {
		return invalid(err)
	}
	k.expectInnerPlans()
	r.wiring.Key = sidecar.NewCallerKey()
	r.wiring.Session = session
	settings, err := r.sidecarSettings()
	if err != nil {
		return err
	}
	r.wiring.Scratch = k.scratch.Dir
	r.wiring.Clawd = shell.Quote(filepath.ToSlash(k.clawd))
	if err := k.writeShims(); err != nil {
		return err
	}
	if err := k.storeTerms(ctx); err != nil {
		return err
	}
	if budgetStates, _ := k.budgetStates(ctx, r); slices.ContainsFunc(budgetStates, terms.BudgetState.Refills) { // After an error, calls fail, too.
		settings.MaxDelay = rateTimeout
	}
	k.log = runreport.OpenLog(runstate.Beside(runstate.LogsSuffix), session)
	k.account.plans.Dir = runstate.Beside(runstate.PlansSuffix)
	k.log.Logger.Info("the keeper has started", "process", os.Getpid())
	if err := k.listen(ctx, settings); err != nil {
		return err
	}
	err = r.program.Prepare(r.wiring, r.startOptions())
	for _, hint := range r.program.Hints {
		if !r.program.NeedsNoModel && k.shelf.IsNew(request.Dir+hint) {
			r.program.Notify("%s", hint)
		}
	}
	return invalid(err)
}

// sidecarSettings returns the settings of the sidecar for an outermost run.
func (r *run) sidecarSettings() (sidecar.Settings, error) {
	s := sidecar.Settings{
		Agent: r.Agent, Session: r.session, FixedAgent: true, CallerKey: r.wiring.Key,
		Free: slices.Clone(r.Free), ModelMap: r.ModelMap, BudgetStatus: statusFinal, LowerOutput: true,
	}
	for _, u := range r.wiring.Upstreams {
		u.Configure(&s)
	}
	if err := s.Validate(); err != nil {
		return s, invalid(err)
	}
	return s, nil
}

// openState opens the state of the user unless it is open, and ends what killed runs have left there.
func (k *keeper) openState(ctx context.Context) error {
	k.openingState.Lock()
	defer k.openingState.Unlock()
	if k.state != nil {
		return nil
	}
	dir, err := runstate.Dir()
	if err == nil {
		k.state, err = runstate.Open(ctx, dir, k.NodeCommand)
	}
	if err != nil && k.Cluster != nil { // A container may have no home, and the state need not outlast such a run.
		k.state, err = runstate.Open(ctx, k.scratch.Dir+"/state", k.NodeCommand)
	}
	if err != nil {
		return err
	}
	k.state.Spare = k.clawd
	return k.state.Exclusively(func() error {
		charged, err := k.state.SettleKilled(ctx)
		if err != nil {
			return err
		}
		if charged > 0 && k.meter == nil {
			k.root.program.Notify("a run was killed during calls, which count with their upper bound of %s", terms.FormatMoney(charged, ""))
		}
		journal, err := k.state.OpenJournal(k.root.session)
		k.account.journal.Store(journal)
		return err
	})
}

// listen starts the sidecar and the HTTPS proxy.
func (k *keeper) listen(ctx context.Context, settings sidecar.Settings) (err error) {
	w := k.root.wiring
	f := &front{keeper: k, wiring: w, keys: wiring.NewKeyring(w.Own, w.Upstreams), log: k.log.Logger}
	k.outbound = proxy.NewOutbound(w.Own, sysnet.Local())
	if k.outbound.IgnoresScript() && w.Intercepts() {
		k.root.program.Notify("warning: clawd cannot run the automatic proxy configuration of this system: if your network needs a proxy, set HTTPS_PROXY")
	}
	k.account.keeper = k
	k.meter, err = standalone.Open(ctx, standalone.Options{
		Settings: settings, Client: k.node.Client, Addr: runstate.AnyPort, OnUnavailable: standalone.Deny, HoldTimeout: holdTimeout,
		Wrap: k.account.wrap, Front: f.before, Transport: k.outbound.Transport, Logger: k.log.Logger,
	})
	if err != nil {
		return err
	}
	w.Addr = k.meter.Addr()
	if w.Intercepts() {
		k.proxy, err = proxy.Open(w, f.serveIntercepted, k.outbound, k.log)
	}
	return err
}

// stopListening lets the open calls end, and fails if their usage is not recorded.
func (k *keeper) stopListening(ctx context.Context) error {
	if k.proxy != nil {
		intercepted, cancel := context.WithTimeout(ctx, drainTimeout/2)
		defer cancel()
		k.proxy.Close(intercepted)
	}
	if k.meter == nil {
		return nil
	}
	draining, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	err := errors.Join(k.meter.Close(draining), k.meter.Unrecorded())
	k.account.close(draining, err == nil)
	return err
}

// release removes what the run has stored for itself, and leaves the state.
func (k *keeper) release(ctx context.Context) error {
	var err error
	if k.state != nil {
		// The journal stays for the next run if holds or budgets may be left.
		removed := k.state.RemoveRunBudgets(ctx, k.root.session) == nil
		err = errors.Join(k.account.closeJournal(removed), k.state.Close(ctx))
	}
	if k.log != nil {
		k.log.Close()
	}
	if k.scratch != nil {
		k.scratch.Close()
	}
	return err
}

package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/adapter"
	"github.com/openclaw/clawd/internal/cli/launch/runreport"
	"github.com/openclaw/clawd/internal/cli/launch/runstate"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

// account is the limiter of a keeper. It holds the cost of a call for the agent and for each run that has a budget of its own. The
// nodes keep all amounts.
type account struct {
	sidecar.Limiter
	keeper  *keeper
	plans   terms.Plans
	journal atomic.Pointer[os.File] // nil without a state

	lines   waiting.Lines
	asking  sync.Mutex // Calls under the budget of a run ask in turn, so that each knows what the others have left.
	closing context.Context
	cutOff  context.CancelFunc
	settled bool // the nodes have all settlements

	mu       sync.Mutex
	open     map[string]*call       // by the ID of the hold
	charging map[chan struct{}]bool // Each is closed when the nodes have the settlement of a call that has ended.
}

// call is a request of a program on its way through the sidecar.
type call struct {
	run   *run
	login terms.Login
	// origin and header are the destination and the header of the request.
	origin string
	header http.Header
	// fixed reports that the provider accepts no maximum output.
	fixed bool

	denial       string            // of the last attempt, or ""
	holds        map[string]string // the IDs of the holds for the runs, by owner
	isFree       bool              // the user has declared the provider free
	onPlan       bool              // the call holds no money, because a plan should cover it
	seemsCovered bool              // the plan has covered the last call, and this call has no answer yet
	estimated    bool              // the answer does not tell for certain that the call was paid
	endProbe     func()            // see plans.BeginProbe
}

type callKey struct{}

// tally counts the calls of a run and of the runs inside it.
type tally struct {
	calls, denied int
	denial        string // why the last denied call was denied
	plan          terms.PlanUse
	uncapped      runreport.Uncapped
	estimated     bool // a paid call had the price of another model
}

// count changes the tally of r and of the runs around it.
func (r *run) count(change func(*tally)) {
	for ; r != nil; r = r.parent {
		r.mu.Lock()
		change(&r.tally)
		r.mu.Unlock()
	}
}

func (a *account) wrap(node sidecar.Limiter) sidecar.Limiter {
	a.Limiter = node
	a.open, a.charging = map[string]*call{}, map[chan struct{}]bool{}
	a.closing, a.cutOff = context.WithCancel(context.Background())
	return a
}

// A call that waits asks again after a pause that grows from firstPoll to longestPoll.
const firstPoll, longestPoll = 20 * time.Millisecond, 250 * time.Millisecond

// Hold implements sidecar.Limiter. A call waits here instead of at the node, because no limit of its
// agent stands for the budgets of the runs or for a plan, and each attempt must look at those again.
func (a *account) Hold(ctx context.Context, h *sidecar.Hold) (denial *sidecar.Denial, err error) {
	line := waiting.Line{Agent: h.Agent}
	if h.Patience == 0 && (!h.IsTentative || h.Call.Free || !a.lines.Occupied(line)) {
		return a.attempt(ctx, h)
	}
	isFinal := !h.IsTentative
	began := time.Now()
	end, endForCalls := began.Add(h.Patience), began.Add(h.LongestWait())
	h.Patience, h.WaitsForCalls, h.IsTentative = 0, false, true
	need := &waiting.Need{Limit: waiting.Limit{Session: ctx.Value(callKey{}).(*call).run.session}}
	poll := firstPoll
	step := func(position waiting.Position) (*waiting.Need, time.Duration) {
		isBehind := position.IsBehind(need.Limit)
		if isBehind && !isFinal {
			denial = &sidecar.Denial{Message: h.Agent + " has earlier calls that wait", Cause: wire.CauseHolds, Wait: time.Second}
			return nil, 0
		}
		if left := time.Until(endForCalls); isBehind && left > 0 {
			return need, left
		}
		if denial, err = a.attempt(ctx, h); denial != nil && denial.Cause == wire.CauseHolds {
			end = endForCalls
		}
		if denial == nil || !denial.MayPassBefore(end) {
			return nil, 0
		}
		pause := denial.Wait
		if denial.Cause == wire.CauseHolds || denial.Cause == wire.CauseRights {
			pause = poll
			poll = min(2*poll, longestPoll)
		}
		return need, pause
	}
	if !a.lines.Wait(ctx.Done(), line, step) {
		return nil, ctx.Err()
	}
	if isFinal && denial != nil { // The node counts only this attempt. Its patience keeps it from overtaking.
		h.Patience, h.IsTentative = time.Millisecond, false
		return a.attempt(ctx, h)
	}
	return denial, err
}

// attempt asks the node and the budgets of the runs once.
func (a *account) attempt(ctx context.Context, h *sidecar.Hold) (*sidecar.Denial, error) {
	c := ctx.Value(callKey{}).(*call)
	h.Session = c.run.session
	h.Tag = cmp.Or(h.Tag, c.run.tag())
	if c.fixed && c.run.Plan == 0 && a.keeper.awaitsChatGPT {
		h.Call.Free = true // Without a plan, a run does not limit a ChatGPT login.
	}
	c.isFree = h.Call.Free
	ask := a.holdMoney
	if c.run.Plan > 0 && !c.isFree {
		ask = a.holdOnPlan
	}
	denial, err := ask(ctx, c, h)
	k := a.keeper
	switch {
	case err != nil:
		c.denial = err.Error()
		k.log.Logger.Info("cannot ask for a hold", "error", err)
	case denial != nil:
		denial.Message = strings.ReplaceAll(denial.Message, terms.SmallestBudget.String(), "0.00") // It stands for nothing.
		denial.Message = priceCommand.ReplaceAllString(denial.Message, "${0}"+k.nodeFlag())
		c.denial = denial.Message
		k.log.Logger.Info("a call does not fit", "reason", denial.Message)
		if denial.Cause == wire.CauseHolds && k.Cluster == nil {
			// The call asks again. After an error, the call waits as it does for any open hold.
			_ = k.state.Exclusively(func() error { _, err := k.state.SettleKilled(ctx); return err })
		}
	default:
		a.admit(c, h)
	}
	return denial, err
}

// priceCommand matches the remedy in the denial of a call without a price.
var priceCommand = regexp.MustCompile(`clawd price (update|set .* AMOUNT)`)

// nodeFlag returns what a command needs to reach the node of the agent, also beside another node.
func (k *keeper) nodeFlag() string {
	if k.Cluster != nil {
		return ""
	}
	return " --addr run"
}

func (a *account) admit(c *call, h *sidecar.Hold) {
	c.denial = ""
	c.run.count(func(t *tally) { t.calls++ })
	a.mu.Lock()
	a.open[h.ID] = c
	a.mu.Unlock()
	if a.keeper.Cluster == nil {
		a.note(h.ID)
	}
	a.keeper.log.Logger.Info("a call is admitted", "model", h.Model, "held", terms.FormatMoney(h.Money, ""), "assumed", h.Assumed)
}

// note adds a hold to the journal. Without the line, the hold of a killed run stays open until it expires.
func (a *account) note(id string) { fmt.Fprintln(a.journal.Load(), id) }

// finish counts a request whose last attempt was denied.
func (c *call) finish() {
	if c.denial != "" {
		c.run.count(func(t *tally) {
			t.denied++
			t.denial = c.denial
		})
	}
}

// holdForAgent asks for the hold of the agent, and cancels a hold that does not keep the promise of the run.
func (a *account) holdForAgent(ctx context.Context, c *call, h *sidecar.Hold) (*sidecar.Denial, error) {
	denial, err := a.Limiter.Hold(ctx, h)
	if denial != nil || err != nil {
		return denial, err
	}
	var reason string
	switch exact := c.run.Exact; {
	case exact && h.PricedLike != "":
		reason = "the model " + h.Call.Model + " has no price, and --exact permits no assumption: run clawd price update, or leave the flag out"
	case exact && h.Assumed != "":
		reason = h.Assumed + ", and --exact permits no assumption: leave the flag out to admit such calls"
	default:
		return nil, nil
	}
	a.Limiter.Settle(*h, sidecar.Used{})
	return &sidecar.Denial{Message: reason, Cause: wire.CauseUnbounded}, nil
}

// ampleOutput is a maximum output that cuts off few answers.
const ampleOutput = 8192

func lacksMoney(d *sidecar.Denial) bool {
	return d != nil && (d.Cause == wire.CauseBudget || d.Cause == wire.CauseTooLarge)
}

// holdMoney asks for a hold that fits into the budgets of the agent and into those of the runs.
func (a *account) holdMoney(ctx context.Context, c *call, h *sidecar.Hold) (*sidecar.Denial, error) {
	if c.fixed && !c.run.Exact { // The largest answer of the model costs more than most budgets have.
		h.Call.MaxOutputTokens = cmp.Or(h.Call.MaxOutputTokens, ampleOutput)
	}
	if len(c.run.owners) == 0 || c.isFree {
		denial, err := a.holdForAgent(ctx, c, h)
		return a.withRemedy(ctx, denial), err
	}
	a.asking.Lock()
	defer a.asking.Unlock()
	own, err := a.keeper.runBudgetStates(ctx, c.run)
	if err != nil {
		return &sidecar.Denial{Message: "cannot read the budget of the run: " + err.Error(), Wait: time.Second}, nil
	}
	// The node lowers the output of the call to what the nearest budget has.
	nearest := terms.BudgetState{Amount: terms.MaxBudgetAmount}
	for _, s := range own {
		if !s.Refills() && s.Available() <= nearest.Available() {
			nearest = s
		}
	}
	h.Call.MaxMoney = ratelimit.Quantity(max(min(nearest.Available(), smallestRate(own)), 1)) // 0 would mean no limit.
	// Open calls return most of what they hold, so a call waits for them instead of being cut short.
	shortest := h.Call.MinOutputTokens
	if nearest.Held > 0 && shortest > 0 {
		h.Call.MinOutputTokens = max(shortest, ampleOutput)
	}
	denial, err := a.holdForAgent(ctx, c, h)
	h.Call.MinOutputTokens = shortest

	switch {
	case err != nil:
		return nil, err
	case denial == nil:
		return a.holdForRuns(ctx, c, h), nil
	case nearest.Held > 0 && lacksMoney(denial):
		message := fmt.Sprintf("%s has to wait for open calls, which hold %s", h.Agent, nearest.Money(nearest.Held))
		return &sidecar.Denial{Message: message, Cause: wire.CauseHolds, Strict: true, Wait: time.Second}, nil
	case denial.ByMaxMoney && nearest.Owner != "":
		denial.Message = fmt.Sprintf("%s is %s: %s; %s", nearest.Title(), nearest.Money(nearest.Amount), denial.Message, nearest.TopUp(" --addr run"))
		denial.Wait = 0
		return denial, nil
	}
	return a.withRemedy(ctx, denial), nil
}

// smallestRate returns the most that all budgets which refill can ever allow for one call.
func smallestRate(all []terms.BudgetState) rating.Nano {
	most := terms.MaxBudgetAmount
	for _, s := range all {
		if s.Refills() {
			most = min(most, s.Amount)
		}
	}
	return most
}

// holdForRuns holds the money of h for each run with a budget. After a denial, nothing is held, not for the agent either.
func (a *account) holdForRuns(ctx context.Context, c *call, h *sidecar.Hold) *sidecar.Denial {
	ctx = context.WithoutCancel(ctx) // Only the answer has the ID with which to end a hold.
	cl := a.keeper.state.Client
	c.holds = map[string]string{}
	for _, owner := range c.run.owners {
		d, err := terms.HoldMoney(ctx, cl, owner, h.Money, client.HoldTTL(h.TTL()))
		if err == nil && d.Allowed {
			c.holds[owner] = d.ID
			a.note(runstate.RunHoldMark + d.ID)
			continue
		}
		a.Limiter.Settle(*h, sidecar.Used{})
		for _, id := range c.holds {
			_, _ = cl.Holds.Cancel(ctx, id) // After an error, the hold counts, which is cautious.
		}
		c.holds = nil
		if err != nil {
			return &sidecar.Denial{Message: "cannot hold money of the run: " + err.Error(), Wait: time.Second}
		}
		if wait := d.RetryAfter(); slices.ContainsFunc(d.Limits, func(l client.LimitState) bool { return !l.WouldAllow && terms.IsRate(l.Name) }) {
			message := fmt.Sprintf("%s has used up its budget; try again in %s", owner, wait.Round(time.Second)+time.Second)
			return &sidecar.Denial{Message: message, Cause: wire.CauseRate, Strict: true, Wait: wait}
		}
		for _, l := range d.Limits {
			if !l.WouldAllow && l.Unit != ratelimit.Money {
				return &sidecar.Denial{Message: owner + " has used up its limit " + l.Name, Cause: wire.CauseBudget, Wait: d.RetryAfter()}
			}
		}
		// The budget had the money a moment ago, so the next attempt finds the cause.
		return &sidecar.Denial{Message: owner + " has to wait for open calls", Cause: wire.CauseHolds, Strict: true, Wait: time.Second}
	}
	return nil
}

// withRemedy adds the command for a top-up to the denial by a budget of the agent.
func (a *account) withRemedy(ctx context.Context, d *sidecar.Denial) *sidecar.Denial {
	if !lacksMoney(d) {
		return d
	}
	k := a.keeper
	all, _ := terms.ReadBudgetStates(ctx, k.node.Client, k.root.Agent) // Without them, the denial has its cause only.
	at := slices.IndexFunc(all, func(s terms.BudgetState) bool { return s.Policy+"/"+s.Name == d.Limit })
	if d.Cause == wire.CauseTooLarge && len(all) > 0 { // The node has asked no limit, because the smallest one can never allow the call.
		at = slices.Index(all, slices.MinFunc(all, func(a, b terms.BudgetState) int { return cmp.Compare(a.Amount, b.Amount) }))
	}
	if at < 0 || all[at].Refills() {
		return d
	}
	switch nearest := all[at]; {
	case nearest.Amount == 0: // Such a limit accepts no top-up.
		d.Message += "; to allow calls, start the run with a larger --budget, or with --plan 100% for a subscription"
	default:
		d.Message += "; " + nearest.TopUp(k.nodeFlag())
	}
	return d
}

// answered reads what an answer tells about a plan, and adds what shows the budget.
func (a *account) answered(c *call, h *sidecar.Hold, answer *http.Response) {
	if h.Call == nil {
		if terms.AsksForLimits(answer.Request) {
			a.readLimits(c, answer)
		}
		return
	}
	if !c.isFree {
		a.readPlan(c, h, answer)
	}
	if display, s := a.displayOf(answer.Request.Context(), c.run); display != nil {
		display.AddToHeader(s, answer.Header)
	}
}

// displayOf returns the status of a run with the adapter that shows it, or nil if nothing is shown.
func (a *account) displayOf(ctx context.Context, r *run) (adapter.AnswerDisplay, terms.Status) {
	if display, shows := r.program.Display(); shows && !r.NoDisplay {
		if s, err := a.keeper.status(ctx, r); err == nil && s.Budget.Owner != "" {
			s.Share = 0 // The agent shows its plan itself.
			s.Window = nil
			return display, s
		}
	}
	return nil, terms.Status{}
}

// Settle implements sidecar.Limiter.
func (a *account) Settle(h sidecar.Hold, used sidecar.Used) {
	charged := make(chan struct{})
	a.mu.Lock()
	c := a.open[h.ID]
	delete(a.open, h.ID)
	a.charging[charged] = true
	a.mu.Unlock()
	if c.endProbe != nil {
		c.endProbe()
	}
	used.Estimated = used.Estimated || c.estimated
	h.Call.Free = h.Call.Free || c.seemsCovered
	a.Limiter.Settle(h, used)
	go func() {
		charge := a.chargeOf(&h)
		a.chargeRuns(c, charge, used.Tokens())
		if used.TookPlace() {
			a.noteCost(c, &h, &used, charge)
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.charging, charged)
		close(charged)
	}()
}

// chargeOf waits until the node has the settlement of a hold, and returns its price. If that stays unknown, all that was held counts.
func (a *account) chargeOf(h *sidecar.Hold) rating.Nano {
	for pause := 2 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		select {
		case <-a.closing.Done():
			return h.Money
		case <-time.After(pause):
		}
		state, err := a.keeper.node.Client.Holds.Get(a.closing, h.ID)
		switch refusal, answered := errors.AsType[*client.Error](err); {
		case answered && refusal.Status < http.StatusInternalServerError:
			return h.Money
		case err != nil || state.State == "open":
		case state.Money == nil:
			return h.Money
		default:
			return state.Money.Charged
		}
	}
}

// chargeRuns ends the holds of a call for its runs. A call that a plan should have covered has none, and gets them now.
func (a *account) chargeRuns(c *call, amount rating.Nano, tokens int64) {
	for _, owner := range c.run.owners {
		cl, id := a.keeper.state.Client, c.holds[owner]
		var err error
		if id == "" && amount > 0 {
			var d client.HoldDecision
			d, err = terms.HoldMoney(a.closing, cl, owner, 0, nil)
			id = d.ID
		}
		if id != "" {
			err = terms.SettleMoney(a.closing, cl, id, amount, tokens)
		}
		if err != nil {
			a.keeper.log.Logger.Warn("cannot charge a call to the budget of its run", "error", err)
		}
	}
}

// awaitCharges waits until the nodes have the settlements of the calls that have ended, or until ctx ends.
func (a *account) awaitCharges(ctx context.Context) {
	a.mu.Lock()
	pending := make([]chan struct{}, 0, len(a.charging))
	for charged := range a.charging {
		pending = append(pending, charged)
	}
	a.mu.Unlock()
	for _, charged := range pending {
		select {
		case <-charged:
		case <-ctx.Done():
		}
	}
}

// close ends the account after its sidecar. settled reports that the node has all settlements of the agent.
func (a *account) close(ctx context.Context, settled bool) {
	if settled {
		a.awaitCharges(ctx)
	}
	a.settled = settled && ctx.Err() == nil
	a.cutOff()
	a.awaitCharges(context.WithoutCancel(ctx))
}

// closeJournal leaves the journal to the next run unless the run has left nothing open.
func (a *account) closeJournal(budgetsRemoved bool) error {
	journal := a.journal.Load()
	if journal == nil {
		return nil
	}
	err := journal.Close() // Windows removes no open file.
	if budgetsRemoved && (a.settled || a.Limiter == nil) {
		_ = os.Remove(journal.Name()) // Otherwise, another run removes the journal.
	}
	return err
}

package runreport

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/proc"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/internal/llm/providers"
	"github.com/openclaw/clawd/rating"
)

// Report is the outcome of a run.
type Report struct {
	proc.Exit
	Agent, Session string
	Tag            string
	// Calls and Denied count the admitted and the denied calls. Denial is why the last denied call was denied, or "".
	Calls, Denied int
	Denial        string
	// Spent is the cost of the run, in Currency.
	Spent    rating.Nano
	Currency string
	// Estimated is the part of Spent that rests on an assumption. Estimates are its models, each once.
	Estimated rating.Nano
	Estimates []rating.Estimate
	Models    []ModelUse
	Uncapped  Uncapped
	// Budget is the one with the least money left. SpansPeriods reports that its period has begun during the run.
	Budget       terms.BudgetState
	SpansPeriods bool
	// Share is Request.Plan.
	Share int
	Plan  terms.PlanUse
	// Survivors is the number of processes that outlive the program, and still have the proxy.
	Survivors int
	// AddedFlags are the flags that an adapter has given to a program that has ended at once.
	AddedFlags []string
	// NeedsNoModel reports a command of which nobody expects a call.
	NeedsNoModel bool
	// OldPrices is the warning of terms.OldPrices.
	OldPrices string
	// NodeFlag makes a command reach the node of the run.
	NodeFlag string
	// BrokenLogins warn of the files that still have a stand-in.
	BrokenLogins []string

	// Failure is the last error of the run itself, such as a provider that did not answer, or "".
	Failure string
	// OtherHosts are the hosts that the program has used, except those of known providers.
	OtherHosts []string
	// DistrustedHosts are the providers for which a client seems to have rejected the certificate of the run.
	DistrustedHosts []string
	// Log is the path of the log of the run, or "".
	Log string
}

// ModelUse is the usage of one model in a run.
type ModelUse struct {
	Model        string      `json:"model"`
	InputTokens  uint64      `json:"input_tokens"`
	OutputTokens uint64      `json:"output_tokens"`
	Spent        rating.Nano `json:"spent"`
}

// ReadUsage adds up the usage of the session and of those inside it, for which an agent has paid.
func (r *Report) ReadUsage(ctx context.Context, cl *client.Client, agent string, start time.Time) error {
	options := client.StatementOptions{From: start.UTC(), GroupBy: "session,model"}
	for {
		page, err := cl.Usage.Statement(ctx, agent, options)
		if err != nil {
			return err
		}
		r.Currency = page.Currency
		for _, item := range page.Items {
			if !terms.IncludesSession(r.Session, item.Session) || item.Amount == nil {
				continue
			}
			r.Spent += *item.Amount
			r.addModel(ModelUse{item.Model, item.InputTokens, item.OutputTokens, *item.Amount})
			estimate, _, marked := rating.ParseEstimate(item.Model)
			if marked {
				r.Estimated += *item.Amount
			}
			if marked && !slices.Contains(r.Estimates, estimate) {
				r.Estimates = append(r.Estimates, estimate)
			}
		}
		if page.Next == "" {
			return nil
		}
		options.After = page.Next
	}
}

func (r *Report) addModel(use ModelUse) {
	at := slices.IndexFunc(r.Models, func(m ModelUse) bool { return m.Model == use.Model })
	if at < 0 {
		r.Models = append(r.Models, use)
		return
	}
	r.Models[at].InputTokens += use.InputTokens
	r.Models[at].OutputTokens += use.OutputTokens
	r.Models[at].Spent += use.Spent
}

// Lines returns the report for the user, who reads it at the time now: what was spent, and then the explanations.
func (r *Report) Lines(now time.Time) []string {
	if r.NeedsNoModel && r.missedProgram() {
		return r.BrokenLogins
	}
	lines := []string{r.summary(now)}
	if r.Estimated > 0 {
		lines = append(lines, r.explainEstimate())
	}
	if r.OldPrices != "" {
		lines = append(lines, r.OldPrices+r.NodeFlag)
	}
	if r.Uncapped.Calls > 0 {
		lines = append(lines, r.Uncapped.line())
	}
	lines = append(lines, r.explainPlan(now)...)
	if r.Denial != "" {
		lines = append(lines, "a call was denied: "+r.Denial)
	}
	if r.Survivors > 0 {
		lines = append(lines, "the program has left processes in the background, which stay under this budget until they end")
	}
	return slices.Concat(lines, r.BrokenLogins, r.Problems())
}

func (r *Report) explainPlan(now time.Time) []string {
	p := r.Plan
	if r.Share == 0 {
		switch {
		case p.Covered > 0:
			return []string{"a subscription has covered " + calls(p.Covered) + ", which clawd has counted at list prices; " +
				"to count only real money, pass --plan 100% or a smaller share"}
		case slices.Contains(r.OtherHosts, wiring.ChatGPTHost) && r.missedProgram():
			return []string{"the program has used " + wiring.ChatGPTHost + "; to limit the calls of a ChatGPT login, pass --plan 100% or a smaller share"}
		}
		return nil
	}
	var lines []string
	if p.Covered+p.Paid > 0 {
		line := fmt.Sprintf("the plan has covered %s of %d", calls(p.Covered), r.Calls)
		if w := p.Window; w != nil {
			line += fmt.Sprintf("; its %s was last at %.0f%%, and resets %s", w.Title(), w.Used, terms.TimeText(w.Resets, now))
		}
		lines = append(lines, line)
	}
	if p.Unknown > 0 {
		lines = append(lines, "the answers to "+calls(p.Unknown)+" of a login showed no plan that clawd knows, so they count at list prices")
	}
	return lines
}

func (r *Report) explainEstimate() string {
	var causes []string
	var remedy string
	for _, e := range r.Estimates {
		if e.Like == "" {
			causes = append(causes, "the provider has not stated all usage and fees of "+e.Model)
			continue
		}
		causes = append(causes, e.Model+" has no price yet and was billed like "+e.Like)
		remedy = "; run `clawd price update" + r.NodeFlag + "`"
	}
	return fmt.Sprintf("%s of this run is estimated, because %s%s", r.money(r.Estimated), strings.Join(causes, ", and "), remedy)
}

// Problems explains what has gone wrong on the way of the calls, and names the log.
func (r *Report) Problems() []string {
	var lines []string
	hasNotBegun := r.missedProgram() && r.Code != 0 && r.Signal == 0 && len(r.OtherHosts)+len(r.DistrustedHosts) == 0
	if hasNotBegun && len(r.AddedFlags) > 0 {
		lines = append(lines, fmt.Sprintf("clawd has added %s to the command; if the program has rejected that, it cannot be capped: "+
			"update both programs", strings.Join(r.AddedFlags, " and ")))
	}
	if r.missedProgram() && len(r.OtherHosts) > 0 {
		lines = append(lines, fmt.Sprintf("the program connected to %s; if that includes a provider of models, add --model NAME=https://HOST",
			listHosts(r.OtherHosts)))
	}
	for _, host := range r.OtherHosts {
		if p := providers.OfHost(host); p != nil && p.SharesHosts {
			lines = append(lines, fmt.Sprintf("calls to %s were not limited; if they use models, set %s or add --model %s=https://%[1]s", host, p.Keys[0], p.Name))
			break
		}
	}
	if len(r.DistrustedHosts) > 0 {
		lines = append(lines, fmt.Sprintf("a client of %s sent no request, probably because it rejects the certificate of the run or "+
			"needs gRPC: make it use HTTP and trust the file in $%s, or pass --no-intercept, which caps only the calls to base URLs",
			listHosts(r.DistrustedHosts), wiring.BundleVariable))
	}
	if slices.Contains(r.DistrustedHosts, "api.x.ai") {
		lines = append(lines, "xAI's SDK has only gRPC, which clawd cannot cap: use OpenAI's SDK with the base URL https://api.x.ai/v1")
	}
	if r.Failure != "" {
		lines = append(lines, r.Failure)
	}
	if lines != nil && r.Log != "" {
		lines = append(lines, "the log of this run is "+r.Log)
	}
	return lines
}

// missedProgram reports that the run has neither admitted nor denied a call.
func (r *Report) missedProgram() bool { return r.Calls == 0 && r.Denial == "" }

func listHosts(hosts []string) string {
	const most = 8
	if len(hosts) <= most {
		return strings.Join(hosts, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(hosts[:most], ", "), len(hosts)-most)
}

func (r *Report) summary(now time.Time) string {
	b := r.Budget
	progress := fmt.Sprintf("%s of %s%s", b.Money(b.Spent), b.Money(b.Amount), b.During())
	line := r.Agent + " spent " + progress
	switch {
	case b.Owner == "":
		line = fmt.Sprintf("%s spent %s in %s", r.Agent, r.money(r.Spent), calls(r.Calls))
	case !b.BelongsTo(r.Agent):
		line = fmt.Sprintf("%s spent %s in %s under the budget of %s, which has spent %s", r.Agent, r.money(r.Spent), calls(r.Calls), b.Owner, progress)
	case r.missedProgram():
	case b.Refills():
		line = fmt.Sprintf("%s spent %s in %s of this run; its budget is %s%s", r.Agent, r.money(r.Spent), calls(r.Calls), b.Money(b.Amount), b.During())
	case r.SpansPeriods, r.Spent > b.Spent && b.Period != terms.PerRun: // The run is then no part of what the budget has counted.
		line = fmt.Sprintf("%s spent %s in %s of this run, and has spent %s", r.Agent, r.money(r.Spent), calls(r.Calls), progress)
	case r.money(r.Spent) == r.money(b.Spent):
		line += " in " + calls(r.Calls)
	default:
		line += fmt.Sprintf(", %s of it in %s of this run", r.money(r.Spent), calls(r.Calls))
	}
	if r.missedProgram() {
		return "warning: no call reached clawd, so nothing was limited; " + line
	}
	if !b.Resets.IsZero() && !b.Refills() {
		line += "; the budget starts again " + terms.TimeText(b.Resets, now)
	}
	return line
}

func (r *Report) money(amount rating.Nano) string { return terms.FormatMoney(amount, r.Currency) }

func calls(n int) string {
	if n == 1 {
		return "1 call"
	}
	return fmt.Sprintf("%d calls", n)
}

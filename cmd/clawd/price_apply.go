package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/cli/importers"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/rating"
)

func (c *cli) priceApplyCommand() *cobra.Command {
	var path, from string
	var dry, yes, prune bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:     "apply -f FILE",
		Aliases: []string{"import"},
		Short:   "Publish prices from a file",
		Long: `Publish the prices of a file that differ from those in force. The file is

- YAML or JSON with the fields of the API, such as model, input_per_million and
  effective_from: a list, or the output of 'clawd price list -o json';
- the price list of LiteLLM, model_prices_and_context_window.json;
- a table (CSV) with a column model, and columns such as input_per_million,
  "Output ($/1M tokens)" or input_cost_per_token. The command says how it read
  each column, and refuses one that it does not understand completely.

If one price is invalid, none is published. The command shows the changes first,
and asks before it publishes them if you run it in a terminal. To continue after an
interruption, run it again. The default currency is USD. As with 'clawd price set', a
price inherits the parts that it omits from the included price of its model.

--prune withdraws the versions that are not in effect yet and that the file lacks. A
version in effect has billed usage and stays; the command names those models.`,
		Example: `  clawd price apply -f prices.yaml --dry-run
  clawd price apply -f model_prices_and_context_window.json --yes
  clawd price list -o json > prices.json`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			file, err := c.readPrices(path)
			if err != nil {
				return usageError{err}
			}
			if err := beginAt(file, from); err != nil {
				return err
			}
			stored, err := storedPrices(ctx, cl)
			if err != nil {
				return err
			}
			plan, err := planPriceFile(stored, file.Prices, prune, time.Now())
			if err != nil {
				return err
			}
			if err := c.showChanges(file, &plan, dry); err != nil {
				return err
			}
			c.showPriceEffects(ctx, cl, plan.publish)
			if dry || len(plan.publish)+len(plan.withdraw) == 0 {
				return nil
			}
			question := "Publish " + counted(len(plan.publish), "price")
			if len(plan.withdraw) > 0 {
				question += " and withdraw " + counted(len(plan.withdraw), "price")
			}
			if !yes && path != "-" && c.format != formatJSON && !c.confirm("%s?", question) {
				return errors.New("nothing was published")
			}
			return c.applyPrices(ctx, cl, &plan)
		}),
	})
	cmd.Flags().StringVarP(&path, "file", "f", "", "file with the prices, or - for standard input")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only show what would change")
	cmd.Flags().BoolVar(&prune, "prune", false, "withdraw future versions that the file lacks")
	cmd.Flags().StringVar(&from, "from", "", "time at which prices without their own take effect, RFC 3339 (default: now)")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "publish without asking")
	return cmd
}

// confirm asks a question in a terminal. Elsewhere, the answer is yes, because a script has nobody
// to ask.
func (c *cli) confirm(question string, args ...any) bool {
	if !isTerminalReader(c.stdin) || !isTerminal(c.stderr) {
		return true
	}
	fmt.Fprintf(c.stderr, question+" [y/N] ", args...)
	answer, _ := bufio.NewReader(c.stdin).ReadString('\n')
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

// priceChange is a price to publish, and the version that it replaces.
type priceChange struct {
	importers.FiledPrice // with the parts that it will inherit
	before               *client.Price
}

// readPrices reads the file of -f.
func (c *cli) readPrices(path string) (*importers.PriceFile, error) {
	if path == "" {
		return nil, errors.New("price apply needs -f FILE (or -f - for standard input)")
	}
	content, path, err := c.readInput(path)
	if err != nil {
		return nil, err
	}
	f, err := importers.ReadPrices(path, content)
	if needsDateOrder(err) {
		return nil, withHint(err, "write the dates with the year first, as in 2027-03-04")
	}
	return f, err
}

// beginAt gives the time of --from to the prices that have none.
func beginAt(f *importers.PriceFile, from string) error {
	if from == "" {
		return nil
	}
	t, err := literal.Instant(from)
	if err != nil {
		return usagef("--from is %q: %w", from, err)
	}
	for i := range f.Prices {
		f.Prices[i].EffectiveFrom = cmp.Or(f.Prices[i].EffectiveFrom, rating.UnixMS(t.UnixMilli()))
	}
	return f.CheckRepeats()
}

// storedPrices returns all versions of a tenant.
func storedPrices(ctx context.Context, cl *client.Client) (all []client.Price, err error) {
	for o := (client.ListOptions{Limit: 1000}); ; {
		page, err := cl.Prices.List(ctx, o)
		if err != nil {
			return nil, err
		}
		all = append(all, page.Prices...)
		if page.Next == "" {
			return all, nil
		}
		o.After = page.Next
	}
}

// pricePlan is what makes the prices of the operator equal to those of a file.
type pricePlan struct {
	// withdraw are future versions. The API withdraws all of a model, so this comes first, and publish has those that remain.
	withdraw []client.Price
	// publish has the latest versions first, because a node accepts a version for the past only if that time has no price.
	publish []priceChange
	// stay are models that --prune cannot remove.
	stay []string
}

// planPriceFile compares a file with the stored prices. It returns an error for a change that a node would refuse.
func planPriceFile(stored []client.Price, filed []importers.FiledPrice, prune bool, now time.Time) (plan pricePlan, err error) {
	book, ms := rating.NewBook(stored), rating.UnixMS(now.UnixMilli())
	versions := make(map[string][]client.Price)
	for _, p := range stored {
		if !p.Included() {
			versions[p.Model] = append(versions[p.Model], p)
		}
	}
	if prune {
		plan.prune(versions, filed, now)
	}
	all := slices.Clone(stored)
	for _, p := range filed {
		if isPart(&p.Price) {
			all = append(all, p.Price)
		}
	}
	withFile, currency := rating.NewBook(all), book.Currency()
	for _, p := range filed {
		if currency = cmp.Or(currency, p.Currency); p.Currency != currency {
			return plan, fmt.Errorf("%s: %q is in %s, and other prices are in %s: a tenant has one currency",
				p.Place, p.Model, p.Currency, currency)
		}
		before := versionAt(versions[p.Model], p.EffectiveFrom, now)
		p.Inherited = nil // An exported price states all its amounts.
		if before != nil && catalog.Included.Repeats(withFile, before, p.Price, int64(ms)) {
			continue
		}
		p.Price = catalog.Included.Complete(withFile, p.Price, int64(ms))
		if p.EffectiveFrom != 0 && p.EffectiveFrom < ms && book.Priced(p.Model, int64(p.EffectiveFrom)) {
			return plan, withHint(fmt.Errorf("%s: %q has a price at %s already", p.Place, p.Model, timeText(int64(p.EffectiveFrom))),
				"give the new price a later effective_from, or repair the old one with clawd price correct")
		}
		plan.publish = append(plan.publish, priceChange{p, before})
	}
	slices.SortStableFunc(plan.publish, func(a, b priceChange) int {
		return cmp.Or(cmp.Compare(cmp.Or(b.EffectiveFrom, ms), cmp.Or(a.EffectiveFrom, ms)), cmp.Compare(a.stage(), b.stage()))
	})
	return plan, nil
}

// isPart reports whether a price is for a model with a suffix, such as #cache-write.
func isPart(p *client.Price) bool { return rating.Stem(p.Model) != p.Model }

// stage orders the versions of one time. A node must know a stated part before the price of its model,
// which would otherwise inherit that part.
func (c *priceChange) stage() int {
	if isPart(&c.Price) {
		return -1
	}
	return 0
}

// prune plans to withdraw the future versions that a file lacks, and removes what the API withdraws with them from versions.
func (plan *pricePlan) prune(versions map[string][]client.Price, filed []importers.FiledPrice, now time.Time) {
	wanted := make(map[string][]rating.UnixMS)
	for _, p := range filed {
		wanted[p.Model] = append(wanted[p.Model], p.EffectiveFrom)
	}
	// As in versionAt, a minute is left for the difference between two clocks.
	future := func(p client.Price) bool { return int64(p.EffectiveFrom) > now.Add(time.Minute).UnixMilli() }
	for _, model := range slices.Sorted(maps.Keys(versions)) {
		if len(wanted[model]) == 0 && !future(versions[model][0]) {
			plan.stay = append(plan.stay, model)
		}
		count := len(plan.withdraw)
		for _, p := range versions[model] {
			if future(p) && !slices.Contains(wanted[model], p.EffectiveFrom) {
				plan.withdraw = append(plan.withdraw, p)
			}
		}
		if len(plan.withdraw) > count {
			versions[model] = slices.DeleteFunc(versions[model], future)
		}
	}
}

// versionAt returns the version that is in force at a time, or nil. The zero time is now, with a
// minute for the difference between two clocks.
func versionAt(versions []client.Price, at rating.UnixMS, now time.Time) (found *client.Price) {
	if at == 0 {
		at = rating.UnixMS(now.Add(time.Minute).UnixMilli())
	}
	for i := range versions {
		if v := &versions[i]; v.EffectiveFrom <= at && (found == nil || v.EffectiveFrom > found.EffectiveFrom) {
			found = v
		}
	}
	return found
}

// maxShownChanges is how many changes the table has.
const maxShownChanges = 50

func (c *cli) showChanges(file *importers.PriceFile, plan *pricePlan, dry bool) error {
	changes := plan.publish
	if len(plan.stay) > 0 {
		const most = 5
		file.Notes = append(file.Notes, fmt.Sprintf("the file lacks %s in effect, which cannot be withdrawn, such as %s",
			counted(len(plan.stay), "price"), strings.Join(plan.stay[:min(len(plan.stay), most)], ", ")))
	}
	for _, note := range file.Notes {
		fmt.Fprintf(c.stderr, "note: %s\n", printable(note))
	}
	if c.format == formatJSON {
		if !dry {
			return nil
		}
		result := appliedPrices{Prices: []client.Price{}, Withdrawn: plan.withdraw}
		for i := range changes {
			result.Prices = append(result.Prices, changes[i].Price)
		}
		return c.show(result, nil)
	}
	t := newTable("", "model", "input", "cached", "output", "reasoning", "request", "currency", "from")
	for _, p := range plan.withdraw[:min(len(plan.withdraw), maxShownChanges)] {
		t.add(changeRow(tinted("-", red), &p, &p)...)
	}
	fresh := 0
	for i := range changes {
		now, before := &changes[i].Price, changes[i].before
		sign := tinted("~", yellow)
		if before == nil {
			fresh++
			sign, before = tinted("+", green), now
		}
		if i < maxShownChanges {
			t.add(changeRow(sign, before, now)...)
		}
	}
	if len(changes)+len(plan.withdraw) > 0 {
		if err := c.showTable(t); err != nil {
			return err
		}
	}
	if more := max(len(changes)-maxShownChanges, 0) + max(len(plan.withdraw)-maxShownChanges, 0); more > 0 {
		c.printf("and %d more", more)
	}
	sum := fmt.Sprintf("%d new, %d changed, %d unchanged", fresh, len(changes)-fresh, len(file.Prices)-len(changes))
	if len(plan.withdraw) > 0 {
		sum += fmt.Sprintf(", %d withdrawn", len(plan.withdraw))
	}
	c.printf("%s", sum)
	return nil
}

func changeRow(sign cell, before, now *client.Price) []cell {
	change := func(a, b *client.Money, x, y []rating.Tier) cell {
		if from, to := metered(a, x), metered(b, y); from != to {
			return num(from + " > " + to)
		}
		return num(metered(b, y))
	}
	from := "now"
	if now.EffectiveFrom != 0 {
		from = timeText(int64(now.EffectiveFrom))
	}
	return []cell{
		sign, text(now.Model),
		change(&before.InputPerMillion, &now.InputPerMillion, before.Tiers.Input, now.Tiers.Input),
		change(before.CachedInputPerMillion, now.CachedInputPerMillion, before.Tiers.CachedInput, now.Tiers.CachedInput),
		change(&before.OutputPerMillion, &now.OutputPerMillion, before.Tiers.Output, now.Tiers.Output),
		change(before.ReasoningPerMillion, now.ReasoningPerMillion, before.Tiers.Reasoning, now.Tiers.Reasoning),
		change(&before.PerRequest, &now.PerRequest, before.Tiers.Requests, now.Tiers.Requests),
		text(now.Currency), text(from),
	}
}

// appliedPrices is the JSON form of the result, or of what a dry run would do.
type appliedPrices struct {
	Prices    []client.Price `json:"prices"`
	Withdrawn []client.Price `json:"withdrawn,omitempty"`
}

func (c *cli) applyPrices(ctx context.Context, cl *client.Client, plan *pricePlan) error {
	for i, p := range plan.withdraw {
		if i > 0 && plan.withdraw[i-1].Model == p.Model {
			continue
		}
		if err := cl.Prices.Delete(ctx, p.Model); err != nil {
			return withHint(fmt.Errorf("withdraw %s: %w", printable(p.Model), err), "run the command again to continue")
		}
	}
	stored, err := c.publishPrices(ctx, cl, plan.publish)
	if err != nil {
		return err
	}
	return c.show(appliedPrices{stored, plan.withdraw}, func(w io.Writer) error {
		if len(plan.withdraw) > 0 {
			fmt.Fprintf(w, "withdrawn  %s\n", counted(len(plan.withdraw), "price"))
		}
		_, err := fmt.Fprintf(w, "published  %s\n", counted(len(stored), "price"))
		return err
	})
}

// publishers is how many prices are published at the same time, because a node writes each to disk
// before it answers.
const publishers = 64

func (c *cli) publishPrices(ctx context.Context, cl *client.Client, changes []priceChange) ([]client.Price, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	line := progress.New(c.stderr)
	stored := make([]client.Price, len(changes))
	next := make(chan int)
	var mu sync.Mutex
	var failed error
	done := 0
	var workers, underWay sync.WaitGroup
	for range min(publishers, len(changes)) {
		workers.Go(func() {
			for i := range next {
				changes[i].Corrections = nil
				p, err := cl.Prices.Put(ctx, changes[i].Stated())
				mu.Lock()
				if err == nil {
					stored[i] = p
					done++
					line.Show(float64(done) / float64(len(changes)))
				} else if failed == nil {
					failed = fmt.Errorf("%s: %s: %w", changes[i].Place, printable(changes[i].Model), err)
					cancel()
				}
				mu.Unlock()
				underWay.Done()
			}
		})
	}
	for i := range changes {
		if i > 0 && (changes[i].EffectiveFrom != changes[i-1].EffectiveFrom || changes[i].stage() != changes[i-1].stage()) {
			underWay.Wait() // see pricePlan.publish
		}
		if ctx.Err() != nil {
			break
		}
		underWay.Add(1)
		next <- i
	}
	close(next)
	workers.Wait()
	line.Clear()
	if failed = cmp.Or(failed, ctx.Err()); failed != nil {
		err := fmt.Errorf("%w (%d of %d prices are published)", failed, done, len(changes))
		return nil, withHint(err, "run the command again to publish the others")
	}
	return stored, nil
}

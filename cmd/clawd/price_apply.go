package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/progress"
	"github.com/openclaw/clawd/rating"
)

func (c *cli) priceApplyCommand() *cobra.Command {
	var path string
	var dry, yes bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:     "apply -f FILE",
		Aliases: []string{"import"},
		Short:   "Publish prices from a file",
		Long: `Publish the prices of a file that differ from those in force. The file is

- YAML or JSON with the fields of the API, such as model, input_per_million and
  effective_from: a list, or the output of 'clawd price list -o json';
- the price list of LiteLLM, model_prices_and_context_window.json;
- a table (CSV) with a column model, and columns such as input_per_million,
  "Output ($/1M tokens)" or input_cost_per_token.

If one price is invalid, none is published. The command shows the changes first,
and asks before it publishes them if you run it in a terminal. To continue after an
interruption, run it again. The default currency is USD.`,
		Example: `  clawd price apply -f prices.yaml --dry-run
  clawd price apply -f model_prices_and_context_window.json --yes
  clawd price list -o json > prices.json`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			file, err := c.readPrices(path)
			if err != nil {
				return usageError{err}
			}
			changes, err := priceChanges(ctx, cl, file.prices, time.Now())
			if err != nil {
				return err
			}
			if err := c.showChanges(file, changes); err != nil || dry || len(changes) == 0 {
				return err
			}
			if !yes && path != "-" && c.format != formatJSON && !c.confirm("Publish %s?", counted(len(changes), "price")) {
				return errors.New("nothing was published")
			}
			return c.publishPrices(ctx, cl, changes)
		}),
	})
	cmd.Flags().StringVarP(&path, "file", "f", "", "file with the prices, or - for standard input")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only show what would change")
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
	filedPrice
	before *client.Price
}

// priceChanges returns the prices that differ from the versions in force.
func priceChanges(ctx context.Context, cl *client.Client, prices []filedPrice, now time.Time) ([]priceChange, error) {
	versions := make(map[string][]client.Price)
	for o := (client.ListOptions{Limit: 1000}); ; {
		page, err := cl.Prices.List(ctx, o)
		if err != nil {
			return nil, err
		}
		for _, p := range page.Prices {
			if !p.Included() {
				versions[p.Model] = append(versions[p.Model], p)
			}
		}
		if page.Next == "" {
			break
		}
		o.After = page.Next
	}
	var changes []priceChange
	for _, p := range prices {
		before := versionAt(versions[p.Model], p.EffectiveFrom, now)
		if before == nil || !sameAmounts(*before, p.Price) {
			changes = append(changes, priceChange{p, before})
		}
	}
	return changes, nil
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

func sameAmounts(a, b client.Price) bool {
	a.EffectiveFrom, b.EffectiveFrom = 0, 0
	a.Corrections, b.Corrections = nil, nil
	return reflect.DeepEqual(a, b)
}

// maxShownChanges is how many changes the table has.
const maxShownChanges = 50

func (c *cli) showChanges(file *priceFile, changes []priceChange) error {
	for _, note := range file.notes {
		fmt.Fprintf(c.stderr, "note: %s\n", printable(note))
	}
	if c.format == formatJSON {
		return nil
	}
	t := newTable("", "model", "input", "cached", "output", "reasoning", "request")
	fresh := 0
	for i := range changes {
		now, before := &changes[i].Price, changes[i].before
		sign := tinted("~", yellow)
		if before == nil {
			fresh++
			sign, before = tinted("+", green), now
		}
		if i >= maxShownChanges {
			continue
		}
		change := func(a, b *client.Money, x, y []rating.Tier) cell {
			if from, to := metered(a, x), metered(b, y); from != to {
				return num(from + " > " + to)
			}
			return num(metered(b, y))
		}
		t.add(
			sign, text(now.Model),
			change(&before.InputPerMillion, &now.InputPerMillion, before.Tiers.Input, now.Tiers.Input),
			change(before.CachedInputPerMillion, now.CachedInputPerMillion, before.Tiers.CachedInput, now.Tiers.CachedInput),
			change(&before.OutputPerMillion, &now.OutputPerMillion, before.Tiers.Output, now.Tiers.Output),
			change(before.ReasoningPerMillion, now.ReasoningPerMillion, before.Tiers.Reasoning, now.Tiers.Reasoning),
			change(&before.PerRequest, &now.PerRequest, before.Tiers.Requests, now.Tiers.Requests),
		)
	}
	if len(changes) > 0 {
		if err := c.showTable(t); err != nil {
			return err
		}
	}
	if more := len(changes) - maxShownChanges; more > 0 {
		c.printf("and %d more", more)
	}
	c.printf("%d new, %d changed, %d unchanged", fresh, len(changes)-fresh, len(file.prices)-len(changes))
	return nil
}

// publishers is how many prices are published at the same time, because a node writes each to disk
// before it answers.
const publishers = 64

func (c *cli) publishPrices(ctx context.Context, cl *client.Client, changes []priceChange) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	line := progress.New(c.stderr)
	stored := make([]client.Price, len(changes))
	next := make(chan int)
	var mu sync.Mutex
	var failed error
	done := 0
	var workers sync.WaitGroup
	for range min(publishers, len(changes)) {
		workers.Go(func() {
			for i := range next {
				changes[i].Corrections = nil
				p, err := cl.Prices.Put(ctx, changes[i].Price)
				mu.Lock()
				if err == nil {
					stored[i] = p
					done++
					line.Show(float64(done) / float64(len(changes)))
				} else if failed == nil {
					failed = fmt.Errorf("%s: %s: %w", changes[i].place, printable(changes[i].Model), err)
					cancel()
				}
				mu.Unlock()
			}
		})
	}
	for i := range changes {
		if ctx.Err() != nil {
			break
		}
		next <- i
	}
	close(next)
	workers.Wait()
	line.Clear()
	if failed != nil {
		return withHint(fmt.Errorf("%w (%d of %d prices are published)", failed, done, len(changes)), "run the command again to publish the others")
	}
	return c.show(client.PriceList{Prices: stored}, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "published  %s\n", counted(done, "price"))
		return err
	})
}

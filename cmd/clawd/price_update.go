package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/cli/importers"
	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/rating"
)

// downloadTime is the time limit for the price list.
const downloadTime = time.Minute

// priceUpdate is the result of price update.
type priceUpdate struct {
	Models []string `json:"models"`
}

func (c *cli) priceUpdateCommand() *cobra.Command {
	var path, url string
	var dry bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "update",
		Short: "Load the current public prices",
		Long: `Download the current price list of LiteLLM, and publish the prices of new models and
those that have changed. They count as included prices, so yours keep their
precedence. Usage that was billed at an assumed price gets the real one.

clawd downloads the list only for this command. It honours HTTPS_PROXY.`,
		Example: `  clawd price update
  clawd price update -f model_prices_and_context_window.json`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			list, name, err := c.readPriceList(ctx, path, url)
			if err != nil {
				return err
			}
			updates, err := c.priceUpdates(ctx, cl, name, list)
			if err != nil {
				return err
			}
			result := priceUpdate{Models: []string{}}
			for _, l := range updates {
				if !dry {
					if err := publishIncluded(ctx, cl, l.Prices); err != nil {
						return withHint(err, "run the command again to continue")
					}
				}
				result.Models = append(result.Models, l.Name)
			}
			return c.show(result, func(w io.Writer) error { return result.write(w, dry) })
		}),
	})
	cmd.Flags().StringVarP(&path, "file", "f", "", "read the list from this file, or from standard input with -")
	cmd.Flags().StringVar(&url, "url", catalog.ListURL, "address of the list")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only show which models would get a price")
	return cmd
}

func (u *priceUpdate) write(w io.Writer, dry bool) error {
	for _, model := range u.Models {
		fmt.Fprintln(w, printable(model))
	}
	verb := "updated"
	if dry {
		verb = "would update"
	}
	_, err := fmt.Fprintf(w, "%s the prices of %s\n", verb, counted(len(u.Models), "model"))
	return err
}

// readPriceList returns the file at path or, without one, the document at url.
func (c *cli) readPriceList(ctx context.Context, path, url string) (list []byte, name string, err error) {
	if path != "" {
		return c.readInput(path)
	}
	const hint = "download the list on another machine, and pass it with -f"
	ctx, cancel := context.WithTimeout(ctx, downloadTime)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, "", usagef("--url: %w", err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, "", withHint(fmt.Errorf("download the price list: %w", err), hint)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, "", withHint(fmt.Errorf("download the price list: %s answered %s", request.URL.Host, response.Status), hint)
	}
	name = request.URL.Redacted()
	list, err = textfile.ReadFrom(response.Body, name, maxInputFile)
	return list, name, err
}

// priceUpdates compares a list with the prices that a node would bill.
func (c *cli) priceUpdates(ctx context.Context, cl *client.Client, name string, list []byte) ([]rating.Listing, error) {
	file, err := importers.ReadPrices(name, list)
	if err != nil {
		return nil, err
	}
	stored, err := storedPrices(ctx, cl)
	if err != nil {
		return nil, err
	}
	book := rating.NewBook(stored)
	if err := needIncludedCurrency(book.Currency()); err != nil {
		return nil, err
	}
	amounts := make([]rating.Price, len(file.Prices))
	for i := range file.Prices {
		amounts[i] = file.Prices[i].Price
	}
	updates, err := catalog.Included.Updates(list, amounts, book, time.Now())
	if err != nil {
		return nil, withHint(fmt.Errorf("%s: %w", name, err), "publish other files with clawd price apply")
	}
	if fields := slices.DeleteFunc(file.OmittedFields, catalog.AppliesField); len(fields) > 0 {
		fmt.Fprintf(c.stderr, "note: these price fields of the list are not imported: %s\n", printable(strings.Join(fields, ", ")))
	}
	return updates, nil
}

// needIncludedCurrency returns an error if a tenant has another currency than the included prices. currency may be "".
func needIncludedCurrency(currency string) error {
	if currency == "" || currency == catalog.Currency {
		return nil
	}
	err := fmt.Errorf("the included prices are in %s, and the tenant's are in %s", catalog.Currency, currency)
	return withHint(err, "publish prices in your currency with clawd price apply")
}

// publishIncluded publishes sets of included prices. The last price of a set puts it into force, so that one follows the others.
func publishIncluded(ctx context.Context, cl *client.Client, prices []rating.Price) error {
	for _, p := range prices {
		if _, err := cl.Prices.PutIncluded(ctx, p); err != nil {
			return fmt.Errorf("publish %s: %w", printable(p.Model), err)
		}
	}
	return nil
}

// priceRecordedUsage publishes the included prices that the usage of the last year lacks, and returns the number of their models.
func priceRecordedUsage(ctx context.Context, cl *client.Client) (models int, err error) {
	now := time.Now().UTC()
	statement, err := cl.Usage.WholeTenant(ctx, client.StatementOptions{From: now.AddDate(-1, 0, 0), GroupBy: "model"})
	if err != nil || !statement.Unpriced {
		return 0, err
	}
	stored, err := storedPrices(ctx, cl)
	if err != nil {
		return 0, err
	}
	book := rating.NewBook(stored)
	missing := make(map[string][]rating.Price)
	for _, item := range statement.Items {
		prices := book.Tariff(catalog.Included, rating.ModelNames{Requested: rating.Stem(item.Model)}, now.UnixMilli()).Unpublished()
		if item.Amount == nil && len(prices) > 0 {
			missing[rating.Stem(prices[0].Model)] = prices
		}
	}
	for _, prices := range missing {
		if err := publishIncluded(ctx, cl, prices); err != nil {
			return 0, err
		}
	}
	return len(missing), nil
}

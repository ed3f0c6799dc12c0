package main

import (
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/internal/cli/cost"
)

func (c *cli) costCommand() *cobra.Command {
	l, measured := cost.Load{}.WithDefaults(), cost.Measure()
	p := cost.ListPrices()
	cmd := c.withOutput(&cobra.Command{
		Use:   "cost",
		Short: "Estimate the cost of a load on AWS",
		Long: `Estimate how many t3.medium instances a load needs, their cost with all that the
Terraform quickstart creates, and the cost of the same decisions with other
services. To see what agents have spent, use clawd usage.

The command calls no service and measures nothing. It uses AWS's list prices for
us-east-1 and measured CPU times; flags override both. Each node merges the rows
of all others, so the command refuses a load that no cluster can carry.`,
		Example: `  clawd cost --rps 10000 --surge 30000
  clawd cost --metered-calls 400 --agents 20000
  clawd cost --rps 29 --zones 1 --price 0.0416 -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("rps") && !cmd.Flags().Changed("metered-calls") {
				c.started = false // as for a required flag, the error points to the help
				return usagef("the load is missing: give --rps or --metered-calls")
			}
			if !cmd.Flags().Changed("surge") {
				l.Surge = l.RPS
			}
			if !cmd.Flags().Changed("cpu-us") {
				l.CPUMicros = measured.CPU(l.Zones, l.Agents)
			}
			if err := errors.Join(l.Validate(), p.Validate()); err != nil {
				return usageError{err}
			}
			bill, err := cost.Estimate(l, p)
			if err != nil {
				return err
			}
			return c.showBill(bill)
		},
	})
	f := cmd.Flags()
	f.Float64Var(&l.RPS, "rps", 0, "average decisions per second (required without --metered-calls)")
	f.Float64Var(&l.Surge, "surge", 0, "decisions per second at peak load (default: --rps)")
	f.Float64Var(&l.SurgeHours, "surge-hours", l.SurgeHours, "hours of peak load per day")
	f.Float64Var(&l.ModelCalls, "model-calls", 0, "average model calls per second through sidecars, in addition to the decisions")
	f.Float64Var(&l.MeteredCalls, "metered-calls", 0, "average reservations per second that are settled with usage, in addition to the decisions")
	f.BoolVar(&l.OwnKeys, "own-keys", false, "the metered calls have idempotency keys that last a day")
	f.IntVar(&l.Zones, "zones", l.Zones, "number of availability zones; with several, one can fail at peak load")
	f.Float64Var(&l.Agents, "agents", l.Agents, "number of active agents; with calls, count an agent once for each model that it uses")
	f.Float64Var(&l.DiskGB, "disk-gb", l.DiskGB, "disk size per node")
	f.Float64Var(&l.Headroom, "headroom", l.Headroom, "fraction of CPU capacity to keep free at peak load")
	f.Float64Var(&l.CPUMicros, "cpu-us", l.CPUMicros,
		fmt.Sprintf("CPU time per decision on three nodes together, in µs; with one zone, on one node: %v; both grow with --agents", measured.CPUAlone))
	f.Float64Var(&l.RequestBytes, "request-bytes", l.RequestBytes, "bytes of a request and its response on the network")
	f.Float64Var(&l.RowBytes, "row-bytes", l.RowBytes, "bytes of a changed row on the network to a peer")
	f.Float64Var(&p.Instance, "price", p.Instance, "price of an instance per hour, in dollars")
	return cmd
}

func (c *cli) showBill(b cost.Bill) error {
	return c.show(b, func(w io.Writer) error {
		fmt.Fprintf(w, "%d × t3.medium: %s\n", b.Instances, b.Why)
		fmt.Fprintf(w, "a node handles %s decisions/s at peak load, %s/s permanently with its CPU credits\n",
			round(b.NodeCapacity), round(b.BaselineRPS))
		fmt.Fprintf(w, "CPU usage: %s on average, %s at peak load without the largest zone\n\n", percent(b.Utilisation), percent(b.SurgeLoad))
		if calls := b.Calls; calls != nil {
			fmt.Fprintf(w, "calls fill %.1f GiB of each disk, including %.1f GiB of bills, and %s MB of memory\n",
				calls.DiskGB, calls.BillsGB, round(calls.MemoryMB))
			fmt.Fprintf(w, "they need disks of %s GiB; --disk-gb lasts for %s calls/s\n\n", round(calls.NeededGB), round(calls.Fit))
		}
		bill := newTable("ITEM", "$/DAY", "$/MONTH", "")
		for _, l := range b.Lines {
			bill.add(text(l.Name), num(dollars(l.PerDay)), num(dollars(l.PerDay*365/12)), tinted(l.Note, faint))
		}
		bill.add(text("total"), num(dollars(b.PerDay)), num(dollars(b.PerDay*365/12)), text(""))
		if err := c.showTable(bill); err != nil {
			return err
		}
		fmt.Fprintf(w, "\n%s decisions per day: $%s per million\n\n", round(b.Mean*86400), strconv.FormatFloat(b.PerMillion, 'f', 4, 64))
		other := newTable("INSTEAD", "$/DAY", "$/MILLION", "")
		for _, o := range b.Others {
			other.add(text(o.Name), num(dollars(o.PerDay)), num(strconv.FormatFloat(o.PerMillion, 'f', 4, 64)), tinted(o.Note, faint))
		}
		if err := c.showTable(other); err != nil {
			return err
		}
		_, err := fmt.Fprintf(w, "\nlist prices, us-east-1, %s\n", cost.PricesAsOf)
		return err
	})
}

func dollars(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) }

// round formats a number without decimals.
func round(v float64) string { return strconv.FormatFloat(v, 'f', 0, 64) }

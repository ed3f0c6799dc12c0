package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/literal"
	"github.com/openclaw/clawd/internal/progress"
	"github.com/openclaw/clawd/internal/tabular"
	"github.com/openclaw/clawd/internal/trace"
	"github.com/openclaw/clawd/rating"
)

func (c *cli) usageImportCommand() *cobra.Command {
	var f inputFlags
	var defaults client.UsageEvent
	var at, kind string
	var dry bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "import FILE",
		Short: "Record the usage events of a file",
		Long: `Record the usage events of a file: JSON Lines or CSV with one event per row, such
as an export of a model gateway, or CloudEvents. - reads standard input. The command
says how it understood the columns.

Each event counts once, however often you import it. To continue after an
interruption, run the command again. Events without an ID get one that follows from
their content.`,
		Example: `  clawd usage import usage.jsonl --dry-run
  clawd usage import spend.csv --columns agent=team_id --zone Europe/Berlin`,
		Args: cobra.ExactArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
			if at != "" {
				t, err := literal.Instant(at)
				if err != nil {
					return usagef("--at is %q: %w", at, err)
				}
				defaults.OccurredAt = rating.UnixMS(t.UnixMilli())
			}
			i := &usageImport{cli: c, client: cl, line: progress.New(c.stderr), dry: dry, pause: sleep}
			return i.run(ctx, args[0], tabular.Options{Kind: kind, Encoding: f.encoding}, &f, defaults)
		}),
	})
	s := cmd.Flags()
	s.BoolVar(&dry, "dry-run", false, "only read and check the file")
	s.StringVar(&defaults.Agent, "agent", "", "agent of events without one")
	s.StringVar(&defaults.Model, "model", "", "model of events without one")
	s.StringVar(&at, "at", "", "time of events without one, such as 2026-01-31T12:00:00Z")
	s.BoolVar(&defaults.Consume, "consume", false, "also take the events from the limits of their agents")
	s.StringVar(&kind, "format", "", "csv or json (default: detected)")
	f.define(s, strings.Join(usageColumns, ", "))
	return cmd
}

const (
	// importers is how many batches are on their way at the same time.
	importers = 4
	// outage is how long the import waits for a node that does not answer.
	outage = 2 * time.Minute
)

// usageImport sends the events of a file in batches.
type usageImport struct {
	*cli
	client *client.Client
	line   *progress.Line
	dry    bool
	pause  func(context.Context, time.Duration) error

	mu     sync.Mutex
	report importReport
	failed error
}

// importReport is the JSON form of the result.
type importReport struct {
	Input    trace.Input      `json:"input"`
	Counted  int              `json:"counted"`
	Before   int              `json:"already_counted"`
	Rejected int              `json:"rejected"`
	Reasons  []tabular.Reason `json:"rejected_because,omitempty"`

	skipped tabular.Skipped
}

func (i *usageImport) run(ctx context.Context, path string, o tabular.Options, f *inputFlags, defaults client.UsageEvent) error {
	r, name, closeInput, err := i.openInput(path, i.line)
	if err != nil {
		return err
	}
	defer func() { _ = closeInput() }() // only read
	table, err := tabular.New(r, o)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	file, err := newUsageFile(table, f, defaults)
	if err != nil {
		return withUsageAdvice(name, err)
	}
	if err = i.send(ctx, file); err == nil && ctx.Err() != nil {
		err = errors.New("the import was interrupted")
	}
	i.line.Clear()
	if err != nil && i.report.Counted+i.report.Before == 0 {
		return err
	}
	i.report.Input = trace.Input{Format: table.Format, Columns: file.describe(), Rows: i.report.Input.Rows}
	i.report.Rejected, i.report.Reasons = i.report.skipped.Rows, i.report.skipped.Reasons
	if err := i.show(&i.report, func(w io.Writer) error { return i.print(w, name) }); err != nil {
		return err
	}
	if err != nil {
		return withHint(fmt.Errorf("%s: %w", name, err), "run the command again to continue: events that are counted do not count twice")
	}
	if i.report.Rejected > 0 {
		return fmt.Errorf("%s: %d of %d events were rejected", name, i.report.Rejected, i.report.Input.Rows)
	}
	return nil
}

// withUsageAdvice names the file, and keeps the hint.
func withUsageAdvice(name string, err error) error {
	var hint hintError
	var unclear *tabular.AmbiguousError
	switch {
	case errors.As(err, &hint):
		return hintError{fmt.Errorf("%s: %w", name, hint.err), hint.hint}
	case errors.As(err, &unclear):
		return withInputAdvice(fmt.Errorf("%s: %w", name, err))
	}
	return fmt.Errorf("%s: %w", name, err)
}

func (i *usageImport) print(w io.Writer, name string) error {
	in := i.report.Input
	describeInput(w, name, &in)
	verb := "counted"
	if i.dry {
		verb = "valid"
	}
	fmt.Fprintf(w, "\n%s  %d\n", verb, i.report.Counted)
	if !i.dry {
		fmt.Fprintf(w, "already counted  %d\n", i.report.Before)
	}
	_, err := fmt.Fprintf(w, "rejected  %d\n", i.report.Rejected)
	for _, reason := range i.report.Reasons {
		fmt.Fprintf(w, "  %s\n", printable(reason.String()))
	}
	return err
}

// send reads the file and passes its events to the senders, until one fails.
func (i *usageImport) send(ctx context.Context, file *usageFile) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	batches := make(chan []filedEvent)
	var senders sync.WaitGroup
	for range importers {
		senders.Go(func() {
			for batch := range batches {
				if err := i.sendBatch(ctx, file.cloud, batch); err != nil {
					i.fail(err)
					cancel()
				}
			}
		})
	}
	i.fail(i.read(ctx, file, batches))
	close(batches)
	senders.Wait()
	return i.failed
}

// fail keeps the first error.
func (i *usageImport) fail(err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.failed == nil && !errors.Is(err, context.Canceled) {
		i.failed = err
	}
}

func (i *usageImport) read(ctx context.Context, file *usageFile, batches chan<- []filedEvent) error {
	var batch []filedEvent
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		select {
		case batches <- batch:
			batch = nil
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for {
		e, err := file.next()
		if isEOF(err) {
			return flush()
		}
		i.mu.Lock()
		if err != nil {
			err = i.report.skipped.AddError(err)
		} else {
			batch = append(batch, e)
		}
		i.report.Input.Rows++
		i.mu.Unlock()
		if err != nil {
			return errors.Join(err, flush())
		}
		if len(batch) == wire.MaxUsageEvents {
			if err := flush(); err != nil {
				return err
			}
		}
	}
}

// sendBatch records events. If the node rejects the whole request, which names only the first
// fault, each half is sent on its own.
func (i *usageImport) sendBatch(ctx context.Context, cloud bool, batch []filedEvent) error {
	if i.dry {
		i.count(len(batch), 0)
		return nil
	}
	r, err := i.record(ctx, cloud, batch)
	if errors.Is(err, client.ErrInvalid) {
		if len(batch) == 1 {
			i.reject(batch[0].line, plainReason(err.Error()))
			return nil
		}
		half := len(batch) / 2
		if err := i.sendBatch(ctx, cloud, batch[:half]); err != nil {
			return err
		}
		return i.sendBatch(ctx, cloud, batch[half:])
	}
	if err != nil {
		return err
	}
	if len(r.Results) != len(batch) {
		return fmt.Errorf("the node answered %d of %d events", len(r.Results), len(batch))
	}
	i.count(r.Accepted, r.Duplicates)
	for k := range r.Results {
		if p := r.Results[k].Problem; p != nil {
			reason := p.Detail
			if reason == "" {
				reason = p.Title
			}
			i.reject(batch[k].line, plainReason(reason))
		}
	}
	return nil
}

// plainReason removes the position in the request, which is not that in the file.
func plainReason(s string) string {
	for _, prefix := range []string{"cannot be done: ", "events[0].", "[0].data.", "[0]."} {
		s = strings.TrimPrefix(s, prefix)
	}
	return s
}

func (i *usageImport) count(fresh, before int) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.report.Counted += fresh
	i.report.Before += before
}

func (i *usageImport) reject(line int, reason string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.report.skipped.Add(line, reason)
}

// record repeats a request while the node does not answer, which is safe because of the event IDs.
func (i *usageImport) record(ctx context.Context, cloud bool, batch []filedEvent) (r client.UsageResponse, err error) {
	waited := time.Duration(0)
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, 10*time.Second) {
		if cloud {
			r, err = i.client.Usage.RecordCloudEvents(ctx, inEnvelopes(batch))
		} else {
			events := make([]client.UsageEvent, len(batch))
			for k := range batch {
				events[k] = batch[k].UsageEvent
			}
			r, err = i.client.Usage.RecordAll(ctx, events)
		}
		if err == nil || !i.transient(err) || waited >= outage {
			return r, err
		}
		i.line.Say("waiting for the node: %v", err)
		if stopped := i.pause(ctx, pause); stopped != nil {
			return r, err
		}
		waited += pause
	}
}

// transient reports whether the same request can succeed later. An address at which no node has
// answered yet is probably wrong.
func (i *usageImport) transient(err error) bool {
	if errors.Is(err, client.ErrUnreachable) {
		i.mu.Lock()
		defer i.mu.Unlock()
		return i.report.Counted+i.report.Before > 0
	}
	var response *client.Error
	if !errors.As(err, &response) {
		return !errors.Is(err, context.Canceled)
	}
	return errors.Is(err, client.ErrUnavailable) || response.Status == http.StatusTooManyRequests
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// inEnvelopes returns events as CloudEvents, whose ID includes the source.
func inEnvelopes(batch []filedEvent) []client.CloudEvent {
	events := make([]client.CloudEvent, len(batch))
	for k := range batch {
		e := &batch[k]
		events[k] = client.CloudEvent{SpecVersion: "1.0", ID: e.EventID, Source: e.source, Type: "usage", Data: e.UsageEvent}
		if e.source != "" {
			events[k].Data.EventID = ""
		} else { // the data has an ID of its own
			events[k].Source = "clawd"
		}
	}
	return events
}

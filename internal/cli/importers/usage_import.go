package importers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/cli/trace"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/rating"
)

const (
	// senders is how many batches are on their way at the same time.
	senders = 4
	// outage is how long an import waits for a node that does not answer.
	outage = 2 * time.Minute
)

// UsageImport sends the events of a file in batches.
type UsageImport struct {
	Client *client.Client
	Line   *progress.Line
	// Dry sends nothing. With the Closing and the Book of the tenant, it predicts the answers of the node.
	Dry     bool
	Closing client.UsageClosing
	Book    *rating.Book

	pause func(context.Context, time.Duration) error // replaces sleep in tests

	mu     sync.Mutex
	report UsageReport
	failed error
}

// UsageReport is the JSON form of the result.
type UsageReport struct {
	Input    trace.Input      `json:"input"`
	Counted  int              `json:"counted"`
	Before   int              `json:"already_counted"`
	Replaced int              `json:"replaced,omitempty"` // of Counted: sums that replace those of an earlier import
	Unpriced int              `json:"unpriced,omitempty"` // of Counted: events whose model had no price at their time
	Rejected int              `json:"rejected"`
	Reasons  []tabular.Reason `json:"rejected_because,omitempty"`

	// SomeTooOld reports that a longer closing period would accept further events.
	SomeTooOld bool `json:"-"`

	skipped tabular.Skipped
}

// Run imports a file. After an error, the report has the events up to that point.
func (i *UsageImport) Run(ctx context.Context, file *UsageFile) (UsageReport, error) {
	if i.pause == nil {
		i.pause = sleep
	}
	err := i.send(ctx, file)
	if err == nil && ctx.Err() != nil {
		err = errors.New("the import was interrupted")
	}
	i.report.Input.Format = file.table.Format
	i.report.Input.Columns = file.describe()
	i.report.Rejected = i.report.skipped.Rows
	i.report.Reasons = i.report.skipped.Reasons
	return i.report, err
}

// predict counts events as a node would, except that it cannot know which it has counted before.
func (i *UsageImport) predict(batch []filedEvent) {
	var counts importCounts
	for k := range batch {
		e := &batch[k]
		if err := i.check(e.UsageEvent); err != nil {
			i.reject(e.line, err.Error(), errors.Is(err, rating.ErrTooOld))
			continue
		}
		counts.fresh++
		if i.lacksPrice(&e.UsageEvent) {
			counts.unpriced++
		}
	}
	i.count(counts)
}

// check applies the rules by which a node accepts an event.
func (i *UsageImport) check(e client.UsageEvent) error {
	if i.Book == nil {
		return nil
	}
	closing := time.Duration(i.Closing.Days) * 24 * time.Hour
	if err := rating.CheckAge(int64(e.OccurredAt), time.Now().UnixMilli(), closing); err != nil {
		return err
	}
	return i.Book.AdmitCost(&e)
}

func (i *UsageImport) lacksPrice(e *client.UsageEvent) bool {
	if i.Book == nil || i.Book.AcceptsCost(e) {
		return false
	}
	t := i.Book.Tariff(catalog.Included, rating.ModelNames{Requested: e.Model}, int64(e.OccurredAt))
	publishesIncluded := i.Closing.IncludedPrices != nil && *i.Closing.IncludedPrices
	if t.Priced() || publishesIncluded && len(t.Unpublished()) > 0 {
		return false
	}
	_, err := t.Cost(&e.Usage)
	return err != nil
}

// send reads the file and passes its events to the senders, until one fails.
func (i *UsageImport) send(ctx context.Context, file *UsageFile) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	batches := make(chan []filedEvent)
	var sending sync.WaitGroup
	for range senders {
		sending.Go(func() {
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
	sending.Wait()
	return i.failed
}

// fail keeps the first error.
func (i *UsageImport) fail(err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.failed == nil && !errors.Is(err, context.Canceled) {
		i.failed = err
	}
}

func (i *UsageImport) read(ctx context.Context, file *UsageFile, batches chan<- []filedEvent) error {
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
		if errors.Is(err, io.EOF) {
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
func (i *UsageImport) sendBatch(ctx context.Context, cloud bool, batch []filedEvent) error {
	if i.Dry {
		i.predict(batch)
		return nil
	}
	r, err := i.record(ctx, cloud, batch)
	if refusal, answered := errors.AsType[*client.Error](err); answered && errors.Is(err, client.ErrInvalid) {
		if len(batch) == 1 {
			i.reject(batch[0].line, withoutPosition(refusal.Error(), refusal.Problem.Field), false)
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
	counts := importCounts{fresh: r.Accepted, before: r.Duplicates}
	var changed []filedEvent
	for k := range r.Results {
		switch res, p := &r.Results[k], r.Results[k].Problem; {
		case p != nil && p.Status == http.StatusConflict && batch[k].period != "":
			changed = append(changed, batch[k])
		case p != nil:
			i.reject(batch[k].line, withoutPosition(cmp.Or(p.Detail, p.Title), p.Field), p.Code == wire.CodeEventTooOld)
		case !res.Duplicate:
			if res.Total == nil {
				counts.unpriced++
			}
			if batch[k].version > 1 {
				counts.replaced++
			}
		}
	}
	i.count(counts)
	return i.replace(ctx, changed)
}

// replace voids the sums that earlier exports had, and sends the new ones under their next IDs. Those may be taken, too. Voiding
// is idempotent, so every import finds the last version of a sum in this way, also after an interruption.
func (i *UsageImport) replace(ctx context.Context, sums []filedEvent) error {
	if len(sums) == 0 {
		return nil
	}
	for k := range sums {
		if _, err := i.Client.Usage.Void(ctx, sums[k].EventID, "replaced by a later export"); err != nil {
			return fmt.Errorf("line %d: void the sum that an earlier import had: %w", sums[k].line, err)
		}
		sums[k].nextVersion()
	}
	return i.sendBatch(ctx, false, sums)
}

// positionInRequest is how the name of a field begins in a request with several events or operations.
var positionInRequest = regexp.MustCompile(`^\w*\[\d+]\.(data\.)?`)

// withoutPosition removes from the description of a problem the position of its field in the request, which is not that in the file.
func withoutPosition(description, field string) string {
	return strings.Replace(description, field, positionInRequest.ReplaceAllString(field, ""), 1)
}

// importCounts are what one batch adds to the report.
type importCounts struct{ fresh, before, replaced, unpriced int }

func (i *UsageImport) count(c importCounts) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.report.Counted += c.fresh
	i.report.Before += c.before
	i.report.Replaced += c.replaced
	i.report.Unpriced += c.unpriced
}

func (i *UsageImport) reject(line int, reason string, tooOld bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.report.SomeTooOld = i.report.SomeTooOld || tooOld
	i.report.skipped.Add(line, reason)
}

// record repeats a request while the node does not answer, which is safe because of the event IDs.
func (i *UsageImport) record(ctx context.Context, cloud bool, batch []filedEvent) (r client.UsageResponse, err error) {
	waited := time.Duration(0)
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, 10*time.Second) {
		if cloud {
			r, err = i.Client.Usage.RecordCloudEvents(ctx, inEnvelopes(batch))
		} else {
			events := make([]client.UsageEvent, len(batch))
			for k := range batch {
				events[k] = batch[k].UsageEvent
			}
			r, err = i.Client.Usage.RecordAll(ctx, events)
		}
		if err == nil || !i.transient(err) || waited >= outage {
			return r, err
		}
		i.Line.Say("waiting for the node: %v", err)
		if stopped := i.pause(ctx, pause); stopped != nil {
			return r, err
		}
		waited += pause
	}
}

// transient reports whether the same request can succeed later. An address at which no node has
// answered yet is probably wrong.
func (i *UsageImport) transient(err error) bool {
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
	task.Sleep(ctx, d)
	return ctx.Err()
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

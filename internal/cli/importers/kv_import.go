package importers

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/tabular"
)

// KeyImport sends the keys of a file in batches. Its first fields are the report.
type KeyImport struct {
	Imported int              `json:"imported"`
	Expired  int              `json:"expired"`
	Rejected int              `json:"rejected"`
	Reasons  []tabular.Reason `json:"rejected_because,omitempty"`

	KV      *client.KV     `json:"-"`
	Line    *progress.Line `json:"-"`
	Dry     bool           `json:"-"`
	skipped tabular.Skipped
}

// importBatchBytes is the size of keys and values after which a batch is sent. With one more value, in base64, it fits in a request.
const importBatchBytes = 2 << 20

// Run imports the keys of a file in JSON Lines. After an error, the report has the keys up to that point.
func (i *KeyImport) Run(ctx context.Context, text io.Reader) error {
	err := i.run(ctx, newKeyFile(text))
	i.Rejected = i.skipped.Rows
	i.Reasons = i.skipped.Reasons
	return err
}

func (i *KeyImport) run(ctx context.Context, file *keyFile) error {
	var (
		batch []filedKey
		size  int
		names = map[string]bool{}
	)
	for {
		now := time.Now()
		k, err := file.next(now)
		switch {
		case errors.Is(err, io.EOF):
			return i.send(ctx, batch)
		case err != nil:
			if err := i.skipped.AddError(err); err != nil {
				return err
			}
			continue
		case !k.expires.IsZero() && !k.expires.After(now):
			i.Expired++
			continue
		}
		// A batch reads its counters before it writes them, so it has each key once.
		if names[k.key] || len(batch) == wire.MaxBatchOperations || size > importBatchBytes {
			if err := i.send(ctx, batch); err != nil {
				return err
			}
			batch, size = batch[:0], 0
			clear(names)
		}
		batch, size, names[k.key] = append(batch, k), size+len(file.object), true
	}
}

// send writes keys. If the node rejects a whole request, which names only the first fault, each half is sent on its own.
func (i *KeyImport) send(ctx context.Context, batch []filedKey) error {
	if i.Dry || len(batch) == 0 {
		i.Imported += len(batch)
		return nil
	}
	var faults map[string]string
	err := WhileBusy(ctx, i.Line, func() (err error) {
		faults, err = writeKeys(ctx, i.KV, batch)
		return err
	})
	switch {
	case !concernsKey(err):
		if err != nil {
			return fmt.Errorf("line %d and later: %w", batch[0].line, err)
		}
	case len(batch) == 1:
		faults = map[string]string{batch[0].key: err.Error()}
	default:
		if err := i.send(ctx, batch[:len(batch)/2]); err != nil {
			return err
		}
		return i.send(ctx, batch[len(batch)/2:])
	}
	for _, k := range batch {
		if fault, rejected := faults[k.key]; rejected {
			i.skipped.Add(k.line, positionInRequest.ReplaceAllString(fault, ""))
		} else {
			i.Imported++
		}
	}
	return nil
}

// concernsKey reports whether the node has refused a request because of a key in it.
func concernsKey(err error) bool {
	var e *client.Error
	if errors.As(err, &e) && (e.Problem.Status == 0 || e.Problem.Field == "replicas") {
		return false // a gateway has answered, or the flag is wrong
	}
	return errors.Is(err, client.ErrInvalid) || errors.Is(err, client.ErrConflict)
}

// WhileBusy repeats a call while the node is overloaded or the tenant exceeds its rate. The call must be safe to repeat.
func WhileBusy(ctx context.Context, line *progress.Line, call func() error) error {
	for waited := time.Duration(0); ; {
		err := call()
		var e *client.Error
		busy := errors.As(err, &e) && e.RetryAfter != 0 && e.Problem.Field != "replicas"
		if !busy || waited+e.RetryAfter > outage {
			return err
		}
		line.Say("waiting for the node: %v", err)
		if sleep(ctx, e.RetryAfter) != nil {
			return err
		}
		waited += e.RetryAfter
	}
}

// writeKeys gives keys the contents of the file, and returns the reason for each key that the node has rejected. It changes counters
// and sets by their difference to the file. So it deletes nothing before it writes, and a repetition has the same result.
func writeKeys(ctx context.Context, kv *client.KV, batch []filedKey) (faults map[string]string, err error) {
	var reads, writes []client.KVOperation
	for _, k := range batch {
		if k.counter != nil {
			reads = append(reads, client.KVOperation{Op: wire.OpGet, Key: k.key})
		}
	}
	faults = map[string]string{}
	present, err := runOperations(ctx, kv, reads, faults)
	if err != nil {
		return nil, err
	}
	var expiring []filedKey
	for _, k := range batch {
		switch have, exists := present[k.key]; {
		case faults[k.key] != "":
		case k.members != nil:
			if err := writeSet(ctx, kv, &k); concernsKey(err) {
				faults[k.key] = err.Error()
			} else if err != nil {
				return nil, err
			}
		case k.counter == nil:
			writes = append(writes, client.KVOperation{
				Op: wire.OpPut, Key: k.key, Base64: new(base64.StdEncoding.EncodeToString(k.value)), ContentType: k.contentType,
				TTLSeconds: k.ttlSeconds(),
			})
		case !exists:
			writes = k.appendIncrements(writes, 0, *k.counter == 0)
		case have.Counter == nil:
			faults[k.key] = "the key exists and is not a counter: delete it first"
		default:
			writes = k.appendIncrements(writes, *have.Counter, false)
			if have.ExpiresAt != "" || !k.expires.IsZero() {
				expiring = append(expiring, k)
			}
		}
	}
	if _, err := runOperations(ctx, kv, writes, faults); err != nil {
		return nil, err
	}
	for _, k := range expiring {
		if err := k.writeExpiry(ctx, kv); err != nil {
			return nil, err
		}
	}
	return faults, nil
}

// runOperations returns the results of the operations that succeed, and adds the others to faults. An absent key is neither.
func runOperations(
	ctx context.Context, kv *client.KV, ops []client.KVOperation, faults map[string]string,
) (map[string]client.KVResult, error) {
	done := map[string]client.KVResult{}
	for part := range slices.Chunk(ops, wire.MaxBatchOperations) {
		results, err := kv.Batch(ctx, part)
		if err != nil {
			return nil, err
		}
		if len(results) != len(part) {
			return nil, fmt.Errorf("the node answered %d of %d operations", len(results), len(part))
		}
		for _, r := range results {
			if r.Problem == nil {
				done[r.Key] = r
			} else if r.Status != http.StatusNotFound {
				faults[r.Key] = cmp.Or(r.Problem.Detail, r.Problem.Title)
			}
		}
	}
	return done, nil
}

// appendIncrements appends the steps from a value to the counter of the file. No step can be 0, so createZero takes two.
func (k *filedKey) appendIncrements(ops []client.KVOperation, from int64, createZero bool) []client.KVOperation {
	const largest = 1 << 53
	step := func(by int64) {
		ops = append(ops, client.KVOperation{Op: wire.OpIncrement, Key: k.key, By: &by, TTLSeconds: k.ttlSeconds()})
		from += by
	}
	if createZero {
		step(1)
	}
	for to := *k.counter; from != to; {
		if from < to {
			step(int64(min(uint64(to)-uint64(from), largest)))
		} else {
			step(-int64(min(uint64(from)-uint64(to), largest)))
		}
	}
	return ops
}

func writeSet(ctx context.Context, kv *client.KV, k *filedKey) error {
	have, err := kv.Members(ctx, k.key)
	if err != nil {
		return err
	}
	if _, err := kv.AddWithTTL(ctx, k.key, k.ttl(), k.members...); err != nil || have == nil {
		return err
	}
	wanted := make(map[string]bool, len(k.members))
	for _, m := range k.members {
		wanted[m] = true
	}
	if _, err := kv.Remove(ctx, k.key, slices.DeleteFunc(have, func(m string) bool { return wanted[m] })...); err != nil {
		return err
	}
	return k.writeExpiry(ctx, kv)
}

func (k *filedKey) writeExpiry(ctx context.Context, kv *client.KV) (err error) {
	if k.expires.IsZero() {
		err = kv.Persist(ctx, k.key)
	} else {
		err = kv.Expire(ctx, k.key, k.ttl())
	}
	if errors.Is(err, client.ErrNotFound) {
		return fmt.Errorf("the key %q has expired or was deleted during the import", k.key)
	}
	return err
}

// ttl returns the time that the key has left, at least a second, or 0 for a key without an expiry.
func (k *filedKey) ttl() time.Duration {
	if k.expires.IsZero() {
		return 0
	}
	return max(time.Until(k.expires).Round(time.Second), time.Second)
}

func (k *filedKey) ttlSeconds() *int64 {
	if k.expires.IsZero() {
		return nil
	}
	return new(int64(k.ttl() / time.Second))
}

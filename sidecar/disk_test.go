package sidecar_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

// What remains of a call after its hold has expired must let nine tenths of 20 GiB last for two days at 700 calls per second.
func TestTwentyGiBLastFor700CallsPerSecond(t *testing.T) {
	const callers, callsEach = 16, 200
	const call = `{"model":"m","max_tokens":100,"messages":[{"role":"user","content":"Hello"}]}`
	const most = (0.9*(20<<30)/700 - 730*600) / (48 * 3600) // A standalone sidecar also needs 730 bytes for 600 s.
	inBoth(t, setup{}, func(t *testing.T, w *world) {
		w.capAt(100_000, "strict")
		var answers, tokens atomic.Int64
		w.answerWith(func(out http.ResponseWriter, _ *http.Request) {
			n := answers.Add(1)
			input, output := 8+n%5, 1+n%97
			tokens.Add(input + output)
			out.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(out, `{"usage":{"prompt_tokens":%d,"completion_tokens":%d}}`, input, output)
		})
		var group sync.WaitGroup
		for range callers {
			group.Go(func() {
				for range callsEach {
					resp := must(w.http.Do(w.request(http.MethodPost, completions, "a", call)))
					_, _ = io.Copy(io.Discard, resp.Body)
					_ = resp.Body.Close()
				}
			})
		}
		group.Wait()
		w.owes(rating.Nano(tokens.Load()))
		w.billed("a", callers*callsEach)
		w.check(w.stopSidecar(time.Minute))
		w.check(w.node.Close(t.Context()))
		perCall := float64(w.lastingBytes()) / (callers * callsEach)
		t.Logf("%.0f bytes per call", perCall)
		if perCall > most {
			t.Errorf("a call takes %.0f bytes, want at most %.0f", perCall, most)
		}
	})
}

// lastingBytes returns the size of the tables of the stopped node, as they will be when holds and other short-lived registers have ended.
func (w *world) lastingBytes() (size int64) {
	dir := filepath.Join(w.options.DataDir, "store")
	store := must(storage.OpenPebble(dir, storage.Options{}))
	batch, soon := storage.NewBatch(), time.Now().Add(time.Hour).UnixMilli()
	w.check(store.Registers("", "", func(key string, reg crdt.Register) bool {
		if key[0] == crdt.SpaceHold || reg.ExpiresAt != 0 && reg.ExpiresAt < soon {
			batch.DeleteRegister(key)
			batch.DeleteIndex(reg.Origin, reg.Seq)
		} else {
			batch.PutRegister(key, reg) // Pebble would move a table that overlaps no other one, and not compress it.
		}
		return true
	}))
	w.check(store.Commit(batch, true))
	w.check(store.Reclaim(w.t.Context()))
	w.check(store.Close())
	for _, table := range must(filepath.Glob(filepath.Join(dir, "*.sst"))) {
		size += must(os.Stat(table)).Size()
	}
	return size
}

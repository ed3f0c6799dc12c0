package resp

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
)

// recordingTransaction has no keys, and records which ones a program uses.
type recordingTransaction struct{ used []string }

func (r *recordingTransaction) use(key string) error {
	r.used = append(r.used, key)
	return nil
}

func (*recordingTransaction) Now() time.Time { return time.Unix(1e9, 0) }

func (r *recordingTransaction) Get(key string) (api.Record, bool, error) {
	return api.Record{}, false, r.use(key)
}

func (r *recordingTransaction) IncrementDecimal(key string, _ []byte) (string, error) {
	return "1", r.use(key)
}

func (r *recordingTransaction) AdjustCounter(key string, _ int64) (bool, error) {
	return false, r.use(key)
}

func (r *recordingTransaction) Set(key string, _ []byte, _ int64) error      { return r.use(key) }
func (r *recordingTransaction) Increment(key string, _ int64) (int64, error) { return 1, r.use(key) }
func (r *recordingTransaction) CountOnce(key string, _ int64) error          { return r.use(key) }
func (r *recordingTransaction) Expire(key string, _ int64) (bool, error)     { return false, r.use(key) }

func (r *recordingTransaction) Delete(key string) (bool, error) { return false, r.use(key) }

type clusteredStore struct{ Store }

func (clusteredStore) Clustered() bool { return true }

// No program of a peer crashes the deciding node, leaves its scope, or commits with a reply for which its sender has no room.
func FuzzProgram(f *testing.F) {
	f.Add(true, append(encode("GET", "mine/a"), encode("DEL", "mine/a", "other")...))
	f.Add(false, encode("EVAL", "redis.call('SETNX', KEYS[1], 1) return redis.pcall('EXISTS', 'other')", "1", "mine/a"))
	f.Add(false, encode("EVAL", "return ('x'):rep(300)", "0"))
	f.Add(false, encode("FLUSHDB"))
	f.Add(true, []byte("*2\r\n$3\r\nGET"))
	gateway, err := api.NewGateway("redis", api.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		f.Fatal(err)
	}
	run := NewProgramRunner(f.Context(), Options{Gateway: gateway, Store: clusteredStore{}, LargeReplies: 1 << 30})
	f.Fuzz(func(t *testing.T, isTransaction bool, text []byte) {
		header := programHeader{IsTransaction: isTransaction, Protocol: 2, ReplyBytes: 256, Scope: []byte("mine/")}
		var tx recordingTransaction
		result, commits, err := run("tenant", withFirstLine(header, text), &tx)
		_, reply, err := parseOutcome(api.DecidedOutcome{Reply: result, Err: err})
		if err != nil || commits && len(reply) > header.ReplyBytes {
			t.Errorf("a reply of %d bytes commits: %v, %v", len(reply), commits, err)
		}
		for _, key := range tx.used {
			if !strings.HasPrefix(key, "mine/") && !strings.HasPrefix(key, sharedScripts) {
				t.Errorf("the program has used %q", key)
			}
		}
	})
}

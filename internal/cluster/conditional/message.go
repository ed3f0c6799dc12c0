package conditional

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// Path is the route of the peer listener that takes a Question.
const Path = "/v1/decide"

// Question has writes for their deciding node. Without any, it is a greeting.
type Question struct {
	From   rendezvous.Member `json:"from"`
	To     rendezvous.Member `json:"to"`
	Writes []*Write          `json:"writes,omitempty"`
	// Epoch lets the receiver recognise writes for which the sender has stopped waiting.
	Epoch uint64 `json:"epoch,omitempty"`

	rendezvous.Greeting
	// Probe asks for the answer to a greeting, but for no promise.
	Probe bool `json:"probe,omitempty"`
}

// Sender returns who asks.
func (q *Question) Sender() rendezvous.Member { return q.From }

// Answer answers a Question.
type Answer struct {
	rendezvous.Reply
	Position string   `json:"position,omitempty"` // covers the results, or all decisions after a greeting
	Results  []Result `json:"results,omitempty"`
}

// The operations of clients of Redis. The others are wire.OpPut and wire.OpDelete.
const (
	// OpSetNew is SET with NX, which accepts a key of any type.
	OpSetNew = "set_new"
	// OpProgram runs the value as the program of an api.DecidedWrite.
	OpProgram = "program"
)

// Write is a write with a condition.
type Write struct {
	Op          string        `json:"op"`
	Tenant      string        `json:"tenant"`
	Key         string        `json:"key"`
	Value       []byte        `json:"value,omitempty"`
	ContentType string        `json:"type,omitempty"`
	TTL         time.Duration `json:"ttl,omitempty"`
	Match       []string      `json:"match,omitempty"`
	NoneMatch   []string      `json:"none_match,omitempty"`
	// Replicas is what the client has asked for, or 0; see NeedsVoters.
	Replicas api.Replicas `json:"replicas,omitempty"`
	// After is the position of what the sender knows of the key.
	After string `json:"after,omitempty"`
	// ReplyBytes is about the longest reply of a program. The sender bounds an answer with it.
	ReplyBytes int `json:"-"`
}

func (w *Write) name() string { return w.Tenant + "\x00" + w.Key }

// NeedsVoters reports whether the write needs most voters, both for its lease and for its copies.
// Only a client that asks for one replica accepts a winner on each side of a partition.
func (w *Write) NeedsVoters() bool { return w.Replicas != 1 }

// Verdict says whether a node has decided a write.
type Verdict string

// The verdicts.
const (
	Decided   Verdict = "decided"
	Again     Verdict = "again"     // the key is passing from one node to another
	Undecided Verdict = "undecided" // this node is cut off
	skipped   Verdict = "skipped"   // the node does not run, so the next one decides
	unable    Verdict = "unable"    // the node cannot store, so the next one decides
	refused   Verdict = "refused"   // the node gets no lease, so the next one decides
)

// Result is the outcome of a Write.
type Result struct {
	Verdict    Verdict  `json:"verdict"`
	Version    string   `json:"version,omitempty"`
	Created    bool     `json:"created,omitempty"`
	Replicated bool     `json:"replicated,omitempty"` // as many nodes have the write as it asks for
	Failure    *Failure `json:"failure,omitempty"`
	Reply      []byte   `json:"reply,omitempty"` // of a program

	// Position covers the result.
	Position string `json:"-"`
	// Stands reports whether no other node has taken over the key without this result. Ask it after
	// a further wait for replicas. It is nil if no deciding node has executed the write.
	Stands func(context.Context) bool `json:"-"`
	// AwaitEnd is nil unless the request has ended while its write was on its way. It returns when
	// this node has the write's effect, or the deciding node can no longer begin the write.
	AwaitEnd func(context.Context) `json:"-"`
}

func (r Result) isUnknown() bool { return r.Failure != nil && r.Failure.Kind == errkind.Unknown }

// unknown returns the result of a write that may have been executed.
func unknown(cause string) Result {
	err := fmt.Errorf("%w: %s: read the key to learn whether the write has taken effect", errkind.Unknown, cause)
	return Result{Verdict: Decided, Failure: FailureOf(err)}
}

// Failure is an error on its way to the node that has the client.
type Failure struct {
	Kind  errkind.Kind    `json:"kind,omitempty"`
	Text  string          `json:"text"`
	Quota *api.QuotaError `json:"quota,omitempty"`
}

// FailureOf returns the failure of an error, or nil.
func FailureOf(err error) *Failure {
	if err == nil {
		return nil
	}
	f := &Failure{Text: err.Error()}
	f.Kind, _ = errors.AsType[errkind.Kind](err)
	f.Quota, _ = errors.AsType[*api.QuotaError](err)
	return f
}

// Err is the reverse of FailureOf.
func (f *Failure) Err() error {
	switch {
	case f == nil:
		return nil
	case f.Quota != nil:
		return f.Quota
	case f.Kind == "":
		return errors.New(f.Text)
	}
	return errkind.New(f.Kind, f.Text)
}

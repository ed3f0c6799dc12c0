package deciding

import (
	"errors"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/decider"
	"github.com/openclaw/clawd/internal/errkind"
)

// Path is the route of the peer listener that takes a Question.
const Path = "/v1/decide"

// Question has writes for their deciding node. Without any, it is a greeting.
type Question struct {
	From   decider.Member `json:"from"`
	To     decider.Member `json:"to"`
	Writes []*Write       `json:"writes,omitempty"`
}

// Sender returns who asks.
func (q *Question) Sender() decider.Member { return q.From }

// Answer answers a Question.
type Answer struct {
	Phase    decider.Phase `json:"phase"`
	Position string        `json:"position,omitempty"` // covers the results, or all decisions after a greeting
	Results  []Result      `json:"results,omitempty"`
}

// OpSetNew is SET with NX of Redis, which accepts a key of any type. The other operations are
// wire.OpPut and wire.OpDelete.
const OpSetNew = "set_new"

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
	Replicas    api.Replicas  `json:"replicas,omitempty"`
	// After is the position of what the sender knows of the key.
	After string `json:"after,omitempty"`
}

func (w *Write) name() string { return w.Tenant + "\x00" + w.Key }

// Verdict says whether a node has decided a write.
type Verdict string

// The verdicts.
const (
	Decided   Verdict = "decided"
	Again     Verdict = "again"     // the key is passing from one node to another
	Undecided Verdict = "undecided" // a node does not answer, or runs an earlier release
	skipped   Verdict = "skipped"   // the node does not run, so the next one decides
)

// Result is the outcome of a Write.
type Result struct {
	Verdict    Verdict  `json:"verdict"`
	Version    string   `json:"version,omitempty"`
	Created    bool     `json:"created,omitempty"`
	Replicated bool     `json:"replicated,omitempty"` // as many nodes have the write as it asks for
	Failure    *Failure `json:"failure,omitempty"`

	// Position covers the result.
	Position string `json:"-"`
	// Doubtful is set if a node has failed that may have applied the write before.
	Doubtful bool `json:"-"`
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

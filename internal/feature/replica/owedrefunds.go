package replica

import (
	"bytes"
	"encoding/json"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
)

// The refunds that a node owes are in the records of their budgets, which a start does not read. So
// the node also keeps a register with the keys of those budgets, and resumes their refunds at once.
// A budget that the register lacks waits until some node asks for its rights.

// maxSavedOwing keeps the register below crdt.MaxValueBytes.
const maxSavedOwing = 1000

// owedRefunds repeats the refunds of strict budgets, also after a restart.
type owedRefunds struct {
	node    *commit.Node
	regs    *register.Store
	buckets *bucket.Table
	saved   []byte // the state lock guards it
}

func newOwedRefunds(r *Replica) *owedRefunds {
	o := &owedRefunds{node: r.Node, regs: r.Registers, buckets: r.Buckets}
	r.Registers.Add(register.Space{ID: crdt.SpaceOwing, Load: true, Changed: o.load, Collect: collectAlways})
	return o
}

func (o *owedRefunds) load(_ commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
	if o.regs.Loaded() || key.Name != o.node.ID.String() || len(reg.Value) == 0 {
		return
	}
	var keys [][]byte
	if json.Unmarshal(reg.Value, &keys) != nil {
		o.regs.NoteUnreadable()
	}
	o.saved = bytes.Clone(reg.Value)
	o.buckets.ResumeRefunds(keys)
}

func (o *owedRefunds) tick(now crdt.Instant) {
	o.buckets.RepeatRefunds(now)
	var value []byte
	if keys := o.buckets.OwingBudgets(maxSavedOwing); len(keys) > 0 {
		value, _ = json.Marshal(keys) // Bytes can always be encoded.
	}
	tx := o.node.Begin(now)
	defer tx.End()
	if bytes.Equal(value, o.saved) {
		return
	}
	key := crdt.RegisterKey{Space: crdt.SpaceOwing, Name: o.node.ID.String()}
	if o.regs.Put(tx, key.Encode(), crdt.Register{Value: value, Deleted: value == nil}, register.Quiet) == nil {
		o.saved = value // After an error, the next tick tries again.
	}
}

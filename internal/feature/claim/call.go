package claim

import (
	"encoding/binary"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// The bounds of calls with an idempotency key.
const (
	CallLife   = 24 * time.Hour                       // a node remembers a key for this long
	MaxEffects = 256 * (ratelimit.MaxChainLimits + 3) // of one call: a batch of 256 requests
	MaxAnswer  = 64 << 10                             // bytes of one answer
)

// RetryLife replaces CallLife for a hold whose key covers only the retries of one client or sidecar.
// These end within seconds, and a day of such keys would take as much disk as the usage events.
const RetryLife = hold.RetryLife

// ForgetAt returns when the claim expires, in unix ms.
func (c *Call) ForgetAt() int64 {
	if c.Expires != 0 {
		return c.Expires
	}
	return c.At.WallMS() + CallLife.Milliseconds()
}

// Digest distinguishes calls that use the same key.
type Digest [16]byte

// Call is the claim of one node for a call with an idempotency key.
type Call struct {
	Header
	Digest  Digest
	Effects []ratelimit.Effect
	Hold    hold.ID // the hold that the call opened; zero if it opened none
	Answer  []byte
}

// Only claims of calls that opened a hold have the second format, so that older nodes can read the others.
const (
	callFormat     = 1
	callHoldFormat = 2
)

// Encode returns the value of the claim's register.
func (c *Call) Encode() []byte {
	b := append(make([]byte, 0, 64+len(c.Answer)), callFormat, 0)
	if c.Hold != (hold.ID{}) {
		b[0] = callHoldFormat
	}
	if c.Applied {
		b[1] = 1
	}
	b = binary.BigEndian.AppendUint64(b, uint64(c.At))
	b = crdt.AppendString(b, string(c.Digest[:]))
	b = appendEffects(b, c.Effects)
	if c.Hold != (hold.ID{}) {
		b = append(b, c.Hold[:]...)
	}
	return crdt.AppendBytes(b, c.Answer)
}

// DecodeCall reads the register of a claim. A withdrawn call has an empty value, which is not a claim.
func DecodeCall(node crdt.NodeID, reg *crdt.Register) (*Call, bool) {
	var c Call
	d := crdt.NewReader(reg.Value)
	format, flags := d.Byte(), d.Byte()
	c.Header = Header{Node: node, Applied: flags == 1, At: crdt.HLC(d.Uint64()), Expires: reg.ExpiresAt}
	if copy(c.Digest[:], d.Bytes(len(c.Digest))) < len(c.Digest) {
		return nil, false
	}
	c.Effects = readEffects(d)
	if format == callHoldFormat {
		for i := range c.Hold {
			c.Hold[i] = d.Byte()
		}
	}
	c.Answer = d.Bytes(MaxAnswer)
	known := format == callFormat || format == callHoldFormat && c.Hold != (hold.ID{})
	return &c, d.End() == nil && known && flags <= 1 && len(c.Effects) <= MaxEffects
}

func appendEffects(b []byte, effects []ratelimit.Effect) []byte {
	b = binary.AppendUvarint(b, uint64(len(effects)))
	for i := range effects {
		b = crdt.AppendString(b, effects[i].Bucket)
		b = binary.AppendVarint(b, effects[i].Tokens)
	}
	return b
}

// readEffects returns nil if there are none.
func readEffects(d *crdt.Reader) []ratelimit.Effect {
	n := d.Count(2)
	if n == 0 {
		return nil
	}
	effects := make([]ratelimit.Effect, n)
	for i := range effects {
		effects[i] = ratelimit.Effect{Bucket: d.String(crdt.MaxKeyBytes), Tokens: d.Varint()}
	}
	return effects
}

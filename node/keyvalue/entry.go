package keyvalue

import (
	"math"

	"github.com/openclaw/clawd/crdt"
)

// Entry is one key of the key-value store: a register of bytes, or a counter.
type Entry struct {
	Key         string
	Counter     bool
	Number      int64
	Value       []byte
	Size        int // of Value, also if Value is omitted
	ContentType string
	Version     crdt.HLC
	Writer      crdt.NodeID // two nodes may write at the same version
	ExpiresAt   int64       // unix ms, 0 = never
}

// Key returns the register of a key.
func Key(tenant, key string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: tenant, Name: key}
}

// EntryOf returns the entry of a register.
func EntryOf(key string, reg crdt.Register) Entry {
	return Entry{
		Key: key, Value: reg.Value, Size: len(reg.Value), ContentType: reg.Meta, Version: reg.Version, Writer: reg.Writer,
		ExpiresAt: reg.ExpiresAt,
	}
}

// clamp returns the value of a counter, which may have left the range by a merge.
func clamp(t crdt.Total) int64 {
	if n, exact := t.Int64(); exact {
		return n
	}
	if _, negative := t.Net(); negative {
		return math.MinInt64
	}
	return math.MaxInt64
}

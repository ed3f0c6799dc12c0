package keyvalue

import (
	"github.com/openclaw/clawd/crdt"
)

// Entry is one key of the key-value store: a register of bytes, a counter or a set.
type Entry struct {
	Key         string
	Ended       bool // see Page.MaxEnded
	Counter     bool
	Number      int64
	Fraction    int64 // of a counter, in addition to Number; see Decimal
	Set         bool
	Members     []string // in the order of their addition
	Value       []byte
	Size        int // of Value or Members, also if they are omitted
	ContentType string
	Version     crdt.HLC
	Writer      crdt.NodeID // two nodes may write at the same version
	ExpiresAt   int64       // unix ms, 0 = never
}

// kind names the type of an entry in errors.
func (e *Entry) kind() string {
	switch {
	case e.Counter:
		return "counter"
	case e.Set:
		return "set"
	}
	return "value"
}

// bytes is about what the content of an entry takes in memory.
func (e *Entry) bytes() int {
	if e.Members != nil {
		return e.Size + 16*len(e.Members)
	}
	return len(e.Value)
}

// Key returns the register of a key.
func Key(tenant, key string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: tenant, Name: key}
}

// EntryOf returns the entry of a register.
func EntryOf(key string, reg crdt.Register) Entry {
	return Entry{
		Key: key, Value: reg.Value, Size: reg.Size(), ContentType: reg.Meta, Version: reg.Version, Writer: reg.Writer,
		ExpiresAt: reg.ExpiresAt,
	}
}

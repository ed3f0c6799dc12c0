package billing

import "github.com/openclaw/clawd/crdt"

// The tests that run whole replicas are in an external package. This file gives them the private state that they check.

const RerateBatch = rerateBatch

func (b *Ledger) RerateBatch(now crdt.Instant) bool { return b.rerateBatch(now) }
func (b *Ledger) Compiled(tenant string) bool       { return (*b.prices.Load())[tenant].book.Load() != nil }

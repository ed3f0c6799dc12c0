package client

import "github.com/openclaw/clawd/api/wire"

// Kinds of a key.
const (
	KindRegister = wire.KindRegister
	KindCounter  = wire.KindCounter
)

// MaxValueBytes is the maximum size of a value.
const MaxValueBytes = wire.MaxValueBytes

// States of a Member.
const (
	StateJoining = wire.StateJoining
	StateReady   = wire.StateReady
	StateFailed  = wire.StateFailed
	StateLeaving = wire.StateLeaving
	StateLeft    = wire.StateLeft
)

// Standings of a Member.
const (
	StandingServing = wire.StandingServing
	StandingStopped = wire.StandingStopped
	StandingRemoved = wire.StandingRemoved
)

// Results of a HealthCheck, and of a HealthInfo as a whole.
const (
	HealthOK       = wire.HealthOK
	HealthDegraded = wire.HealthDegraded
	HealthFailed   = wire.HealthFailed
)

package api

import (
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// Bounds of a request. A body beyond its bound is refused with 413 before it is read completely.
const (
	MaxNameBytes    = 128                 // agents, policies, members
	MaxTokens       = ratelimit.MaxTokens // of one call
	maxSessionBytes = 64
	maxIncrement    = 1 << 53              // what a JSON number carries without loss
	maxTTL          = 10 * 365 * 24 * 3600 // seconds
	maxTypeBytes    = 255                  // of a stored content type
	maxJoin         = 64                   // addresses of one join
	maxPage         = 1000                 // entries of one page of a listing
	defaultPage     = 100
	maxPageBytes    = 4 << 20      // values of one page
	MaxBatchAnswer  = maxPageBytes // values that one batch returns, and one value more

	maxConsumeBody = 16 << 10
	maxJSONBody    = 64 << 10
	maxValueBody   = wire.MaxValueBytes
	maxBatchBody   = 4 << 20 // of consume calls

	maxListElements = 20_000  // of one list in a body; most lists have a lower bound of their own
	maxBodyElements = 100_000 // of all lists of a body, without numbers
)

// MaxPeerBody is the largest message of a peer, in bytes.
const MaxPeerBody = 4 << 20

package rights

// Ask asks another node for a part of its rights to one limit.
type Ask struct {
	Bucket []byte `json:"bucket"` // key of the limit's bucket
	Need   int64  `json:"need"`   // what a request lacks
	Wish   int64  `json:"wish"`   // what would be useful in addition
	// Roster is the roster version for a limit of concurrency, or a budget's division number.
	// A node that uses another one gives nothing.
	Roster uint64 `json:"roster,omitempty"`
	// ID, unless it is 0, makes a question about a refilling limit repeatable: the node gives
	// once, and repeats its answer.
	ID uint64 `json:"id,omitempty"`
	// Pressing states that the asking node has collected a part of a call's tokens, and has no
	// room to keep them. It would lose them unless it gets the remainder.
	Pressing bool `json:"pressing,omitempty"`
	// Refund, instead of Need and Wish, asks the node to take back rights that it has spent.
	Refund int64 `json:"refund,omitempty"`
}

// Answer is the answer to an Ask.
type Answer struct {
	// Strict is set if the node knows the limit, it is strict, and the node may use its rights to
	// it.
	Strict bool  `json:"strict"`
	Given  int64 `json:"given"` // with this answer
	Total  int64 `json:"total"` // ever given of a budget
	Left   int64 `json:"left"`  // what the node has after that
	// Spent is what a refund can return to the node.
	Spent int64 `json:"spent,omitempty"`
}

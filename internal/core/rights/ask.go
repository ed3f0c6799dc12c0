package rights

// Ask asks another node for a part of its rights to one limit. The node gives Need as far as it
// can, and may give up to Wish in addition. If both are 0, it only tells what it has left.
type Ask struct {
	Bucket []byte `json:"bucket"` // key of the limit's bucket
	Need   int64  `json:"need"`   // what a request lacks
	Wish   int64  `json:"wish"`   // what would be useful in addition
	// Roster is the roster version for a limit of concurrency, or a budget's division number.
	// Either number changes when the nodes divide the limit anew, which voids earlier transfers. So
	// a node that uses another number gives nothing.
	Roster uint64 `json:"roster,omitempty"`
	// ID, unless it is 0, makes a question about a refilling limit repeatable: the node gives
	// once, and repeats its answer.
	ID uint64 `json:"id,omitempty"`
	// Pressing states that the asking node has collected a part of a call's tokens, and has no
	// room to keep them. It would lose them unless it gets the remainder.
	Pressing bool `json:"pressing,omitempty"`
	// Refund, instead of Need and Wish, asks the node to take back rights that it has spent.
	Refund int64 `json:"refund,omitempty"`
	// Numbered is a Refund of a budget that the asking node may repeat. With the amount 0, it only
	// asks for Answer.NextRefund.
	Numbered *NumberedRefund `json:"numbered_refund,omitempty"`
}

// NumberedRefund is a refund that its receiver takes once; see internal/core/escrow/owed.go.
type NumberedRefund struct {
	Number uint64 `json:"number"`
	Amount int64  `json:"amount"`
	// Claimed is the part of Amount that must not be dropped if no node has spent it.
	Claimed int64 `json:"claimed,omitempty"`
}

// Answer is the answer to an Ask.
//
// For a limit that does not refill, the asking node books Total, which is all that it was ever
// given by this node, and not Given. If an answer with 10 is lost and the next one gives 5, Total
// is 15, so no tokens are lost or counted twice.
type Answer struct {
	// Strict is set if the node knows the limit, it is strict, and the node may use its rights to
	// it.
	Strict bool  `json:"strict"`
	Given  int64 `json:"given"` // with this answer
	Total  int64 `json:"total"` // ever given of a budget
	Left   int64 `json:"left"`  // what the node has after that
	// Spent is what a refund can return to the node.
	Spent int64 `json:"spent,omitempty"`
	// NextRefund answers Ask.Numbered with the number that the node takes next from the asking node.
	NextRefund uint64 `json:"next_refund,omitempty"`
}

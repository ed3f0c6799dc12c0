package mutant

// edgeNodes are bugs that let edge nodes exceed a limit, block it, or change its total.
var edgeNodes = []Mutant{
	edgeBug("reporttwice", "a home books a repeated report again", "TotalsAreExactWhateverTheNetworkLoses",
		Edit{"internal/cluster/edge.(*Home).bookLocked", "m.Number == s.number {", "m.Number == s.number && len(m.Changes) == 0 {"},
		Edit{"internal/cluster/edge.(*Home).bookLocked", "m.Confirmed < s.number", "m.Confirmed < s.number && m.Number != s.number"}),
	edgeBug("reportkept", "a home keeps a report that went to another home, too", "TotalsAreExactWhateverTheNetworkLoses",
		Edit{"internal/cluster/edge.(*Home).bookLocked", "m.Confirmed < s.number", "false"}),
	edgeBug("reportlate", "a home books a report that arrives after its withdrawal", "TotalsAreExactWhateverTheNetworkLoses",
		Edit{"internal/cluster/edge.(*Home).bookLocked", "m.Number < s.number", "false"}),
	edgeBug("reportdropped", "an edge node drops the unconfirmed report when it changes its home", "TotalsAreExactWhateverTheNetworkLoses",
		Edit{"internal/cluster/edge.(*Node).Due", "n.address.Store(&address)", "n.address.Store(&address); n.changes = nil"}),
	edgeBug("noticecoarse", "the threshold of notices does not shrink with what is left", "FloodsStayWithinTheBound",
		Edit{"internal/cluster/edge.threshold", "max(r.Size-r.Used, r.Used-r.Most, 0)/4", "r.Size"}),
	edgeBug("noticeonlydown", "a home announces only levels that have fallen", "ALimitIsUsableAfterARefundAResetAndANewPolicy",
		Edit{"internal/cluster/edge.(*noticeLog).check", "max(difference, -difference)", "difference"}),
	edgeBug("noticeoldreset", "a notice from before a reset empties the bucket again", "ALimitIsUsableAfterARefundAResetAndANewPolicy",
		Edit{"internal/core/bucket.(*Gauges).Follow", "g.Reset >= c.extra().reset", "true"}),
	edgeBug("noticepending", "a notice returns what the edge node has not reported yet", "AnAgentAtOneEdgeNodeGetsExactlyItsBudget",
		Edit{"internal/core/bucket.(*Gauges).Follow", "c.pendingConsumed+uint64(unseen)", "uint64(unseen)"}),
	edgeBug("noticeearly", "a notice returns the report that the home booked after it", "ANoticeKeepsWhatItsHomeHadNotBooked",
		Edit{"internal/cluster/edge.(*noticeLog).fill", "p.number <= early", "early == 1<<63"}),
	edgeBug("noticepeers", "a home ignores the rows of its peers", "EdgeNodesLearnWhatAnyFullNodeAdmits",
		Edit{"internal/core/bucket.(*Table).noteChangeLocked", "sh.changes.add(c)", "if here { sh.changes.add(c) }"}),
	edgeBug("noticestore", "a home looks for notices only in its memory", "AHomeFindsNoticesInItsStore",
		Edit{"internal/cluster/edge.(*Home).scanLocked", `next != ""`, "false"}),
	edgeBug("noticeoutdated", "the notices of an earlier home stay in force", "AnotherHomeEndsOutdatedNotices",
		Edit{"internal/cluster/edge.(*Node).followLocked", "n.loading[g.Key]", "true"}),
	edgeBug("noticeprivate", "refunds that no notice announces never reach the edge node", "RefundsOfSmallCallsReachTheirEdgeNode",
		Edit{"internal/cluster/edge.(*Home).correctLocked", "c.Used == 0", "true"}),
	edgeBug("nocontention", "edge nodes keep allowing calls of a bucket at its floor", "ASmallBucketHoldsAgainstALastingFlood",
		Edit{"internal/cluster/edge.(*entry).contention", "case r.Limit == nil:", "case true:"}),
	edgeBug("nograce", "an edge node that is cut off decides for ever", "ACutOffEdgeNodeContinuesWithinItsBound",
		Edit{"internal/cluster/edge.(*Node).Decides", "now.Mono >= n.until.Load()", "n.until.Load() == 0"}),
}

func edgeBug(name, why, test string, edits ...Edit) Mutant {
	return Mutant{Name: name, Why: why, Edits: edits, Breaks: []string{Failed}, Test: "test/sim/edge.Test" + test, Seeds: 1}
}

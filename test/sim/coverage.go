package sim

import (
	"fmt"
	"io"
)

// Coverage counts rare events. A run in which one of them never occurs has not tested that path.
type Coverage struct {
	of [covCount]uint64
}

type cov int

// The events that a long run must contain.
const (
	covDenied cov = iota
	covMarkAwaited
	covAtomic
	covBurst
	covRefund
	covReset
	covAgentDeleted
	covPolicy
	covPolicyDeleted
	covKVPut
	covKVDelete
	covIncrement
	covEvent
	covEventAgain
	covBillCorrected
	covBilledOnce
	covClaimsForgotten
	covCall
	covCallAgain
	covWithdrawn
	covHold
	covTooManyHolds
	covHoldSettled
	covHoldSettledElsewhere
	covHoldCancelled
	covHoldRefused
	covHoldPutRight
	covHoldWeighed
	covHoldsForgotten
	covGauge
	covHoldFloor
	covHoldLimited
	covEarlierPeriod
	covBudgetChecked
	covCarried
	covOwnDenies
	covCallsDeny
	covTeamDenies
	covPrice
	covPriceCorrected
	covCorrected
	covCorrectedAgain
	covAimedAgain
	covCorrectionFits
	covTierReached
	covMultiPage
	covGap
	covRelayed
	covVoidLate
	covDup
	covDamaged
	covTruncated
	covSplit
	covOneWay
	covLink
	covAudit
	covRepaired
	covBirth
	covCollected
	covRetired
	covCrash
	covCrashInFlush
	covFlushLostAfterPush
	covFlushRefused
	covFlushPart
	covRecovered
	covRestore
	covDiskLost
	covDead
	covDiskFull
	covDiskFailed
	covWriteRefused
	covDiskStalled
	covPublished
	covAnnounced
	covAdrift
	covOpenFailed
	covCorrupt
	covRebuilt
	covClone
	covReplaced
	covJoin
	covBootstrap
	covUnannounced
	covLeave
	covReturned
	covForgotten
	covMistaken
	covOutcast
	covPause
	covClockJump
	covFloor
	covOvershoot
	covOvershootChecked
	covStarvedChecked
	covAgreed
	covReleased
	covEvicted
	covCount
)

var covNames = [covCount]string{
	covDenied: "request denied", covMarkAwaited: "reserve mark awaited", covAtomic: "atomic batch", covRefund: "refund",
	covReset: "agent reset", covAgentDeleted: "agent deleted", covPolicy: "policy written", covPolicyDeleted: "policy deleted",
	covKVPut: "register written", covKVDelete: "key deleted", covIncrement: "counter incremented",
	covEvent: "event billed", covEventAgain: "event reported again", covBillCorrected: "bill taken back or made again", covBilledOnce: "event found billed once",
	covClaimsForgotten: "claims forgotten", covPrice: "price published", covPriceCorrected: "price corrected",
	covCorrected: "event corrected", covCorrectedAgain: "event corrected again", covAimedAgain: "correction aimed again", covCorrectionFits: "correction found to fit its event",
	covTierReached: "bill beyond its first tier", covCall: "call with a key", covCallAgain: "call with a key answered again", covWithdrawn: "call with a key withdrawn",
	covHold: "hold", covTooManyHolds: "too many holds", covHoldSettled: "hold settled", covHoldSettledElsewhere: "hold settled at another node", covHoldCancelled: "hold cancelled",
	covHoldRefused: "settlement refused", covHoldPutRight: "hold put right", covHoldWeighed: "hold found to weigh what it should", covHoldsForgotten: "holds forgotten", covGauge: "open holds counted", covHoldFloor: "holds forgotten with a floor",
	covHoldLimited: "hold under several limits", covEarlierPeriod: "hold settled in a later period", covBudgetChecked: "budget as foretold", covCarried: "budget with what was left of the day before",
	covOwnDenies: "capacity denies beside budgets", covCallsDeny: "hourly budget denies", covTeamDenies: "daily budget of a team denies",
	covMultiPage: "session of several pages", covGap: "gap", covRelayed: "row relayed by a third node", covVoidLate: "row of a deleted key after all before it", covDup: "message twice",
	covDamaged: "message damaged", covTruncated: "message cut short", covBurst: "burst", covLink: "link cut both ways", covFloor: "floor hit",
	covCorrupt: "disk damaged", covRebuilt: "damaged disk given up", covSplit: "partition", covOneWay: "link cut one way", covAudit: "consistency check completed", covRepaired: "entry brought back by an audit",
	covBirth: "birth rolled over", covCollected: "row collected", covRetired: "run retired", covCrash: "crash",
	covCrashInFlush: "crash within a flush", covFlushLostAfterPush: "flush lost after its push", covFlushRefused: "flush refused", covFlushPart: "flush without what was merged",
	covRecovered: "reserve mark charged", covRestore: "backup restored", covDiskLost: "disk lost", covDead: "machine dead for good", covDiskFull: "disk full",
	covWriteRefused: "write refused by a full disk", covDiskStalled: "disk stalled", covPublished: "rows pushed without a flush", covAnnounced: "consumption announced in time", covAdrift: "process ended before its disk had what it pushed",
	covDiskFailed: "disk failed", covOpenFailed: "start failed", covClone: "disk cloned", covReplaced: "process replaced by a copy", covJoin: "node joined",
	covBootstrap: "bootstrap", covUnannounced: "state of a peer given up, taken over in vain", covLeave: "node left", covReturned: "node that left started again", covForgotten: "node forgotten", covMistaken: "living node forgotten", covOutcast: "forgotten node cast out",
	covPause: "process paused", covClockJump: "clock jumped", covOvershoot: "overshoot", covOvershootChecked: "overshoot within its bound", covStarvedChecked: "level near the ideal one", covAgreed: "equal levels at the floor",
	covReleased: "share of a failed peer released", covEvicted: "cell put out of memory",
}

func (c *Coverage) hit(what cov) { c.of[what]++ }

func (c *Coverage) add(what cov, n uint64) { c.of[what] += n }

// Merge adds the counts of another worker.
func (c *Coverage) Merge(o *Coverage) {
	for i := range c.of {
		c.of[i] += o.of[i]
	}
}

// EnoughForAll is the number of schedules in which every counted event must occur.
const EnoughForAll = 4000

// optional marks an event that is counted but not required, because it needs several faults in a row: a page omits a row
// because of a deletion, and the deletion is then lost with its only disk.
func (c cov) optional() bool { return c == covRepaired }

// Missing lists the events that never occurred.
func (c *Coverage) Missing() (names []string) {
	for i, n := range c.of {
		if n == 0 && !cov(i).optional() {
			names = append(names, covNames[i])
		}
	}
	return names
}

// Print writes one counter per line.
func (c *Coverage) Print(to io.Writer) {
	for i, n := range c.of {
		_, _ = fmt.Fprintf(to, "  %-32s %d\n", covNames[i], n)
	}
}

package claim

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
)

// ID identifies what nodes may claim: an idempotency key or a usage event of a tenant.
type ID struct {
	Space  byte // of the registers
	Tenant string
	Hash   string // of the key or of the event ID, which may be long
}

// ForCall returns the ID of a call with an idempotency key.
func ForCall(tenant, key string) ID { return ID{crdt.SpaceOnce, tenant, hash(key)} }

// ForEvent returns the ID of a usage event.
//
// If the event is named after a hold with the mark of the compact formats, the time of that hold
// precedes the hash. A new claim then sorts after the older ones, so that its lookup reads no old
// table, and compactions leave those tables alone. The key depends on the event's name and on
// nothing else, or two nodes could bill one event under two keys.
func ForEvent(tenant, eventID string) ID {
	if time, found := hold.CutCompactID(eventID); found {
		return ID{crdt.SpaceClaim, tenant, afterAllHashes + time + hash(eventID)}
	}
	return ID{crdt.SpaceClaim, tenant, hash(eventID)}
}

const (
	afterAllHashes = "~"
	hashText       = 22 // characters
	nodeText       = 16 // characters
)

// SortedByTime returns the range of the encoded keys that ForEvent sorts by time, for the tenant of
// an encoded key. That range is the last part of the tenant's claims.
func SortedByTime(key string) (begin, end string) {
	spaceAndTenant, _, _ := strings.Cut(key, "\x00")
	return spaceAndTenant + "\x00" + afterAllHashes, spaceAndTenant + "\x01"
}

// differInNodeOnly reports whether two different encoded keys of claims have the same ID.
func differInNodeOnly(a, b string) bool {
	idText := len(a) - nodeText
	return len(a) == len(b) && idText > 0 && a[:idText] == b[:idText]
}

// PlainHash returns ID.Hash without the time that may precede it.
func PlainHash(hash string) string { return hash[max(0, len(hash)-hashText):] }

func hash(id string) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// Key returns the register in which a node claims the ID.
func (id ID) Key(node crdt.NodeID) crdt.RegisterKey {
	return crdt.RegisterKey{Space: id.Space, Tenant: id.Tenant, Name: id.Hash + "/" + node.String()}
}

// ParseKey is the reverse of Key.
func ParseKey(key crdt.RegisterKey) (id ID, node crdt.NodeID, ok bool) {
	i := len(key.Name) - nodeText - 1
	if i < 1 || key.Name[i] != '/' || !IsSpace(key.Space) {
		return ID{}, 0, false
	}
	node, err := crdt.ParseNodeID(key.Name[i+1:])
	return ID{key.Space, key.Tenant, key.Name[:i]}, node, err == nil
}

// IsSpace reports whether the registers of a space are claims.
func IsSpace(space byte) bool { return space == crdt.SpaceClaim || space == crdt.SpaceOnce }

// Header has the facts that decide between the claims of one ID.
type Header struct {
	Node    crdt.NodeID
	At      crdt.HLC // when the claim was made
	Applied bool     // the effects are in the rows of the node
	Expires int64    // unix ms; a field of the register, not of its value
}

func (h *Header) header() *Header { return h }

// Claim is a [*Call] or an [*Event].
type Claim interface {
	comparable
	header() *Header
}

// Unexpired returns the claims that have not expired.
func Unexpired[C Claim](wall int64, claims []C) (found []C) {
	for _, c := range claims {
		if wall < c.header().Expires {
			found = append(found, c)
		}
	}
	return found
}

// Overlaps reports whether one of two claims was made before the other expired. If not, they are about two calls or events
// that used the same ID.
func (h *Header) Overlaps(o *Header) bool {
	return h.At.WallMS() < o.Expires && o.At.WallMS() < h.Expires
}

// Winner returns the claim whose effects count: the earliest one, except for those of former members. Their applied
// claims win, because no node can reverse them, and their other claims lose, because no node can apply them again. There
// must be at least one claim.
func Winner[C Claim](claims []C, gone func(crdt.NodeID) bool) C {
	rank := func(h *Header) int {
		switch {
		case !gone(h.Node):
			return 1
		case h.Applied:
			return 0
		}
		return 2
	}
	return slices.MinFunc(claims, func(x, y C) int {
		a, b := x.header(), y.header()
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.At, b.At), cmp.Compare(a.Node, b.Node))
	})
}

// Own returns the claim of a node, and whether it wins. It returns the zero value if the node has none that has not
// expired. Expired claims of other nodes still count against it: an earlier claim expires earlier, and its loser must not
// win then.
func Own[C Claim](node crdt.NodeID, wall int64, claims []C, gone func(crdt.NodeID) bool) (own C, wins bool) {
	i := slices.IndexFunc(claims, func(c C) bool { return c.header().Node == node })
	if i < 0 || wall >= claims[i].header().Expires {
		return own, false
	}
	own = claims[i]
	competitors := slices.DeleteFunc(slices.Clone(claims), func(c C) bool { return c != own && !c.header().Overlaps(own.header()) })
	return own, Winner(competitors, gone) == own
}

package keyvalue

import (
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
)

// A node that doubts its clock keeps expired values. A watch that resumes must still learn of the
// expiry, so the key needs a new place in the index. Moving a large value there would copy it to the
// disk and to all peers. A small register, the notice, takes that place instead.
//
// A notice has the form of a removed member of a set. For such a register, the watches of all
// releases read the state of its key, and collection ends it like any other tombstone.

// noticeHash takes the place of a member's hash. hashOf never returns it.
var noticeHash = strings.Repeat("=", hashLen)

func isNotice(name string) bool {
	return strings.HasPrefix(name[len(prefixOfMember(name)):], noticeHash)
}

// announceLarge implements register.Space.AnnounceLarge.
func (s *Store) announceLarge(tx commit.Tx, k crdt.RegisterKey, head crdt.Register) error {
	name := setPrefix(k.Tenant, k.Name) + noticeHash + s.node.ID.String()
	notice := crdt.Register{Deleted: true, Meta: k.Name, Version: head.Version, Writer: head.Writer, ExpiresAt: head.ExpiresAt}
	return s.regs.Offer(tx, name, notice, &register.Seen{})
}

package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// placement is the part of a cell key that selects the shard. All buckets of an agent share one shard, so that its inline buckets
// can be counted under one lock.
func placement[K string | []byte](key K) K {
	names := 0
	for i := range len(key) {
		if key[i] == 0 {
			if names++; names == 2 {
				return key[:i]
			}
		}
	}
	return key
}

// ownerLen is the length of that part of the bucket key of q.
func ownerLen(q *ratelimit.Request) int { return 1 + len(q.Tenant) + 1 + len(q.Agent) }

// keySpace is the size of a stack buffer that fits most keys.
const keySpace = 128

func agentName(tenant, agent string) string { return tenant + "\x00" + agent }

// appendCellKey appends kind and key, by which a shard finds a cell.
func appendCellKey(b []byte, kind crdt.Kind, key string) []byte {
	return append(append(b, byte(kind)), key...)
}

// appendBucketCellKey writes the shard's key of an agent's configured bucket.
// That of an inline policy has its encoding behind it.
func (t *Table) appendBucketCellKey(b []byte, tenant, agent string) []byte {
	var epoch crdt.HLC
	if t.Epochs.Any() {
		epoch = t.Epochs.Of(tenant, agent).Deleted
	}
	b = append(b, byte(crdt.KindBucket))
	return crdt.BucketKey{Tenant: tenant, Agent: agent, Epoch: epoch}.Append(b)
}

// appendGroup appends the prefix of the keys of limits that a policy's agents share.
func appendGroup(b []byte, tenant, policy string) []byte {
	return crdt.BucketKey{Tenant: tenant, Agent: policy}.Append(append(b, byte(crdt.KindBucket)))
}

// isGroup reports whether a cell key is that of a limit which agents share. owner is the length of its placement.
func isGroup[K string | []byte](key K, owner int) bool {
	return crdt.Kind(key[0]) == crdt.KindBucket && isGroupTail(key[owner:])
}

// isGroupTail is isGroup for what follows the owner.
func isGroupTail[K string | []byte](rest K) bool {
	const tail = "\x00\x00\x00g" // end of the name, epoch 0, limit, scope
	return len(rest) > len(tail) && string(rest[:len(tail)]) == tail
}

// locateGroup returns the number of the shard that has the buckets of a policy's group, and their hash. key is what
// appendGroup makes.
func (t *Table) locateGroup(key []byte, tenant, policy string) (int, uint64) {
	hash := t.hashOwner(key[:1+len(tenant)+1+len(policy)])
	return t.groupIndex(hash), hash
}

// tenantIn is the tenant of a key's owner: what is in front of the first 0x00.
func tenantIn(owner []byte) string {
	for i, b := range owner {
		if b == 0 {
			return string(owner[:i])
		}
	}
	return string(owner)
}

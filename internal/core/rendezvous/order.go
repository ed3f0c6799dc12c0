package rendezvous

import (
	"cmp"
	"slices"
)

// Member is one process of a node.
type Member struct {
	Node uint64 `json:"node"`
	Run  uint64 `json:"run"`
}

// Choose returns the deciding node of a name, or 0 if there are no nodes.
//
// It uses rendezvous hashing: the node with the greatest hash of node and name comes first. All
// nodes thus agree without a message, and the loss of a node moves only that node's names.
func Choose(nodes []uint64, name string) uint64 {
	if len(nodes) == 0 {
		return 0
	}
	return slices.MinFunc(nodes, func(a, b uint64) int { return compare(a, b, name) })
}

// Sort puts members into the order in which they decide a name.
func Sort(members []Member, name string) {
	slices.SortFunc(members, func(a, b Member) int { return compare(a.Node, b.Node, name) })
}

// compare is negative if node a comes before node b.
func compare(a, b uint64, name string) int { return cmp.Compare(hash(b, name), hash(a, name)) }

// hash is a format: the nodes of all releases must agree on it.
func hash(node uint64, name string) uint64 {
	h := node ^ 0xcbf29ce484222325
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 0x100000001b3
	}
	h ^= h >> 32
	h *= 0x9e3779b97f4a7c15
	return h ^ h>>29
}

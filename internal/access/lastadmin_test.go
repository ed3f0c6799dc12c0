package access

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// register is what a node has stored under a name: the latest write counts.
type register struct {
	at    int64
	node  int
	value []byte
}

// keyNode is a node as far as keys are concerned.
type keyNode struct {
	t         *testing.T
	id        int
	guard     *Guard
	registers map[string]register
}

func (n *keyNode) take(name string, r register) {
	if old, ok := n.registers[name]; ok && (old.at > r.at || old.at == r.at && old.node >= r.node) {
		return
	}
	n.registers[name] = r
	learn(n.t, n.guard, name, r.value)
}

func (n *keyNode) put(name string, now int64, value []byte) { n.take(name, register{now, n.id, value}) }

// valid returns the keys that the node admits, and the permanent admin keys among them.
func (n *keyNode) valid(now int64, secrets []Secret) (all, admins []string) {
	for _, s := range secrets {
		if c, v := n.guard.Identify([]byte(s.Reveal()), Remote, now); v == Admitted {
			all = append(all, s.ID())
			if k, _ := n.guard.Key(s.ID()); c.Role == Admin && k.Ends == 0 {
				admins = append(admins, s.ID())
			}
		}
	}
	return all, admins
}

// Nodes create, rotate, revoke and expire keys concurrently, and receive the changes in any order. Each node always
// admits a permanent admin key, and all nodes converge.
func TestAPermanentAdminKeyRemains(t *testing.T) {
	for seed := range uint64(300) {
		rng, random := rand.New(rand.NewPCG(seed, 1)), rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
		first := mint(t, random)
		secrets := []Secret{first}
		nodes := make([]*keyNode, 3)
		for i := range nodes {
			nodes[i] = &keyNode{t: t, id: i, guard: loaded(Options{}), registers: map[string]register{}}
			nodes[i].take(first.ID(), register{1, 0, record(first, Admin, DefaultTenant).Encode()})
		}
		now := int64(10)
		for step := range 60 {
			now += rng.Int64N(3) // often several things happen in the same millisecond
			n := nodes[rng.IntN(len(nodes))]
			s := secrets[rng.IntN(len(secrets))]
			k, known := n.guard.Key(s.ID())
			switch rng.IntN(6) {
			case 0: // create
				s = mint(t, random)
				r := record(s, []Role{Admin, Admin, Consumer}[rng.IntN(3)], DefaultTenant)
				r.Created = now
				if rng.IntN(2) == 0 {
					r.Expires = now + rng.Int64N(20)
				}
				secrets = append(secrets, s)
				n.put(s.ID(), now, r.Encode())
			case 1, 2: // revoke
				if known && k.Live(now) && !n.guard.IsLastAdmin(s.ID(), now) {
					n.put(s.ID()+RevokedSuffix, now, Ending{At: now}.Encode())
				}
			case 3: // rotate
				if known && k.Live(now) {
					next := mint(t, random)
					r := k.KeyRecord
					r.Hash, r.Expires = HashText(next.Hash()), k.Renewed(now)
					secrets = append(secrets, next)
					n.put(next.ID(), now, r.Encode())
					n.put(s.ID()+ReplacedSuffix, now, Ending{At: now + rng.Int64N(10)}.Encode())
				}
			default: // some records of another node arrive
				for name, r := range nodes[rng.IntN(len(nodes))].registers {
					if rng.IntN(2) == 0 {
						n.take(name, r)
					}
				}
			}
			for _, n := range nodes {
				if _, admins := n.valid(now, secrets); len(admins) == 0 {
					t.Fatalf("seed %d, step %d: node %d admits no permanent admin key", seed, step, n.id)
				}
			}
		}
		for range 2 {
			for _, from := range nodes {
				for _, to := range nodes {
					for name, r := range from.registers {
						to.take(name, r)
					}
				}
			}
		}
		want, _ := nodes[0].valid(now, secrets)
		for _, n := range nodes[1:] {
			if got, _ := n.valid(now, secrets); !slices.Equal(got, want) {
				t.Fatalf("seed %d: node %d admits %s, node 0 %s", seed, n.id, strings.Join(got, " "), strings.Join(want, " "))
			}
		}
	}
}

func TestIsLastAdmin(t *testing.T) {
	g, random := loaded(Options{}), dice()
	add := func(role Role, expires int64) string {
		s := mint(t, random)
		r := record(s, role, DefaultTenant)
		r.Expires = expires
		learn(t, g, s.ID(), r.Encode())
		return s.ID()
	}
	permanent := add(Admin, 0)
	add(Operator, 0)
	expiring := add(Admin, 100)
	for _, c := range []struct {
		id   string
		now  int64
		want bool
	}{{permanent, 10, true}, {expiring, 10, false}, {expiring, 200, false}, {"unknown", 10, false}} {
		if got := g.IsLastAdmin(c.id, c.now); got != c.want {
			t.Errorf("%s at %d: %v", c.id, c.now, got)
		}
	}
	add(Admin, 0)
	if g.IsLastAdmin(permanent, 10) {
		t.Error("there is another permanent admin key")
	}
}

package access

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"strings"
	"sync"
	"sync/atomic"
)

// DefaultTenant is the tenant of callers without a key, and of keys that were created without a tenant.
const DefaultTenant = "default"

// Caller is the authenticated sender of a request. All requests of a key share one, which is immutable.
type Caller struct {
	Key    string // id; "" without a key
	Name   string // the name of the key; "" without one, and for a key from a file
	Role   Role
	Tenant *Tenant
	// Owner is set for a caller without a key that has proved to be the user that runs the node. Only this user may create
	// the first key.
	Owner  bool
	hosts  Hosts // the hosts at which a caller without a key is served; nil = all
	rights uint32
	reach  *reach // nil without a scope
	guard  *Guard

	hasFileKey bool
}

// Hosts are the names and addresses of a node.
type Hosts interface {
	// Has reports whether the value of a Host header, or the host of an Origin, is one of them.
	Has(host string) bool
}

// TenantName returns the name of the caller's tenant. A nil caller belongs to the default tenant.
func (c *Caller) TenantName() string {
	if c == nil {
		return DefaultTenant
	}
	return c.Tenant.name
}

// ServedAt reports whether a request that is addressed to host is served. A key is valid at every host.
func (c *Caller) ServedAt(host string) bool {
	return c.Key != "" || c.hosts == nil || c.hosts.Has(host)
}

// Waits reports that the node does not know the keys yet. Rights that the caller lacks are then unavailable to everybody.
func (c *Caller) Waits() bool { return c.rights&(1<<Witness) != 0 }

// IsOtherUser reports that the caller has no key, and may only spend because it is another user of this machine.
func (c *Caller) IsOtherUser() bool { return c.guard != nil && c == c.guard.otherUser }

// HasFileKey reports that the caller's key is from a file of this node, so that no peer can revoke it.
func (c *Caller) HasFileKey() bool { return c.hasFileKey }

// May reports whether the caller has the right.
func (c *Caller) May(right Right) bool { return c.rights&(1<<right) != 0 }

// Verdict is the result of authentication.
type Verdict uint8

// The verdicts.
const (
	Admitted Verdict = iota
	Unknown          // no valid key; callers cannot distinguish the reasons
	Unsure           // strict mode: this node may have missed a revocation
	Closed           // no key exists yet, and the caller is on another machine
	Loading          // this node is starting, and may not know the key yet
	Rescuer          // Unsure, for a caller that no peer can revoke: it may list and forget members
)

// Options configures a guard.
type Options struct {
	// Strict rejects keys while the node may have missed a revocation.
	Strict bool
	// OpenToAll admits callers on other machines as long as no key exists.
	OpenToAll bool
	// CaughtUp is closed when the node has the keys that were created while it was away. Until then,
	// a key that it does not know may be valid. nil means that Load brings all keys.
	CaughtUp <-chan struct{}
}

// Guard authenticates callers by the keys of the cluster.
type Guard struct {
	opts         Options
	table        atomic.Pointer[table]
	outOfContact atomic.Bool
	suspensions  atomic.Pointer[Suspensions]
	shared       atomic.Bool   // there is more than one tenant
	largeWork    chan struct{} // see LargeWork
	refusals     refusals

	bounded atomic.Pointer[map[string]*Tenant]
	// Callers without a key, as long as no key exists.
	localCaller    *Caller // of the origin Local
	owner          *Caller // on this machine, with a pass
	otherUser      *Caller // of the origin OtherUser
	remoteCaller   *Caller // with Options.OpenToAll; it cannot create the first key, whose creator owns the cluster
	startingCaller *Caller // of the origin Local, before the keys are loaded

	pass func(token []byte, now int64) bool // reports whether a token is a pass of the owner; nil = no token is

	mu         sync.Mutex
	facts      map[string]facts // by id
	alone      standalone
	retained   string               // an ended admin key that stays valid, see retainLastAdmin
	static     map[string]facts     // from files, not replicated
	fileAdmins map[string]FileAdmin // by node
	entries    map[string]*entry
	tenants    map[string]*Tenant
	hasKeys    bool // a key exists or existed
	loaded     bool
	batch      int // nested batches of changes; the table is published after the last
}

// table is an immutable snapshot of the valid keys.
type table struct {
	entries map[uint64]*entry
	loaded  bool
	hasKeys bool
}

// entry is a valid key.
type entry struct {
	caller Caller
	hash   [sha256.Size]byte
	until  int64 // unix ms, 0 = no expiry
	// verified is the secret whose hash matched, so that later requests need no hash.
	verified atomic.Pointer[[secretLen]byte]
}

// unknownKey replaces the entry of an unknown ID, so that an unknown ID takes the same time as a wrong secret.
var unknownKey = func() *entry {
	e := new(entry)
	e.verified.Store(new([secretLen]byte))
	return e
}()

// NewGuard returns a guard without keys. Until Load, it admits only observers on this machine.
func NewGuard(o Options) *Guard {
	g := &Guard{
		opts: o, facts: make(map[string]facts), static: make(map[string]facts), fileAdmins: make(map[string]FileAdmin),
		entries: make(map[string]*entry), tenants: make(map[string]*Tenant), largeWork: make(chan struct{}, 1),
	}
	g.refusals.ended = make(map[string]*EndedKey)
	g.localCaller = &Caller{Role: Admin, Tenant: g.tenant(DefaultTenant), rights: Admin.rights()}
	g.owner = &Caller{Role: Admin, Tenant: g.localCaller.Tenant, rights: g.localCaller.rights, Owner: true}
	g.otherUser = &Caller{Role: Consumer, Tenant: g.localCaller.Tenant, rights: Consumer.rights() &^ (1<<Read | 1<<Store)}
	g.remoteCaller = &Caller{Role: Admin, Tenant: g.tenant(DefaultTenant), rights: Admin.rights() &^ (1<<Issue | 1<<Govern | 1<<Inspect)}
	g.startingCaller = &Caller{Role: ReadOnly, Tenant: g.remoteCaller.Tenant, rights: 1<<Open | 1<<Known | 1<<View | 1<<Witness}
	for _, c := range g.keylessCallers() {
		c.guard = g
	}
	g.publishLocked()
	return g
}

func (g *Guard) keylessCallers() []*Caller {
	return []*Caller{g.localCaller, g.owner, g.otherUser, g.remoteCaller, g.startingCaller}
}

// ServeAt sets the hosts that serve callers without a key. Call it before Identify.
func (g *Guard) ServeAt(h Hosts) {
	for _, c := range g.keylessCallers() {
		c.hosts = h
	}
}

// TrustOwner sets the function that recognises a pass of the user that runs the node, see [OwnerSecret]. now is unix ms.
// Call it before Identify.
func (g *Guard) TrustOwner(pass func(token []byte, now int64) bool) { g.pass = pass }

// Identify authenticates a token. now is unix ms.
//
// A starting node rejects no key, because a client takes a rejection for final: it asks no other
// node, and gives up its settlement. The node may have the keys of a file long before the others.
func (g *Guard) Identify(token []byte, from Origin, now int64) (*Caller, Verdict) {
	t := g.table.Load()
	caller, verdict := g.identify(t, token, from, now)
	isRejected := verdict == Unknown || verdict == Closed
	if isRejected && g.mayLackKey(t, token) {
		return nil, Loading
	}
	return caller, verdict
}

// mayLackKey reports whether the cluster may have a key that this node does not know yet.
func (g *Guard) mayLackKey(t *table, token []byte) bool {
	if !t.loaded {
		return true
	}
	if _, _, isKey := split(token); !isKey || g.opts.CaughtUp == nil {
		return false
	}
	select {
	case <-g.opts.CaughtUp:
		return false
	default:
		return true
	}
}

func (g *Guard) identify(t *table, token []byte, from Origin, now int64) (*Caller, Verdict) {
	if !t.hasKeys {
		return g.keyless(t, token, from, now)
	}
	id, secret, ok := split(token)
	if !ok {
		return nil, Unknown
	}
	e := t.entries[id]
	found := e != nil
	if !found {
		e = unknownKey
	}
	if !e.verify(secret) || !found || e.endedAt(now) {
		return nil, Unknown
	}
	if g.opts.Strict && g.outOfContact.Load() {
		if e.caller.hasFileKey {
			return &e.caller, Rescuer
		}
		return nil, Unsure
	}
	return &e.caller, Admitted
}

// Recheck repeats the authentication of a caller whose call is still open. now is unix ms. A caller without a key ends when the
// first key is created.
func (c *Caller) Recheck(now int64) Verdict {
	if c == nil || c.guard == nil {
		return Admitted
	}
	if t := c.guard.table.Load(); t.hasKeys || c.Key != "" {
		id, ok := parseID([]byte(c.Key))
		if e := t.entries[id]; !ok || e == nil || e.endedAt(now) {
			return Unknown
		}
	}
	if c.guard.opts.Strict && c.guard.outOfContact.Load() {
		return Unsure
	}
	return Admitted
}

func (e *entry) endedAt(now int64) bool { return e.until != 0 && now >= e.until }

// keyless is Identify as long as no key exists.
func (g *Guard) keyless(t *table, token []byte, from Origin, now int64) (*Caller, Verdict) {
	switch {
	case !t.loaded && from == Local:
		return g.startingCaller, Admitted
	case !t.loaded:
		return nil, Loading
	case g.opts.Strict && g.outOfContact.Load():
		return nil, Unsure
	case from != Remote && len(token) > 0 && g.pass != nil && g.pass(token, now):
		return g.owner, Admitted
	case from == Local:
		return g.localCaller, Admitted
	case g.opts.OpenToAll:
		return g.remoteCaller, Admitted
	case from == OtherUser:
		return g.otherUser, Admitted
	}
	return nil, Closed
}

// verify reports whether the secret belongs to the entry.
func (e *entry) verify(secret []byte) bool {
	if p := e.verified.Load(); p != nil && same(p, secret) {
		return e != unknownKey
	}
	h := sha256.Sum256(secret)
	if subtle.ConstantTimeCompare(h[:], e.hash[:]) != 1 {
		return false
	}
	var p [secretLen]byte
	copy(p[:], secret)
	e.verified.Store(&p)
	return true
}

// Keyless reports that no key exists, as far as this node knows.
func (g *Guard) Keyless() bool { return !g.table.Load().hasKeys }

// Doubt sets whether the node may have missed a revocation.
func (g *Guard) Doubt(outOfContact bool) { g.outOfContact.Store(outOfContact) }

// Unsure returns the value that Doubt has set.
func (g *Guard) Unsure() bool { return g.outOfContact.Load() }

// Learn applies a register of keys. Its name is an ID, or an ID with a suffix.
func (g *Guard) Learn(name string, value []byte, deleted bool) error {
	defer g.Publish()
	return g.Stage(name, value, deleted)
}

// Publish puts the staged registers into force. It copies the table of all keys.
func (g *Guard) Publish() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.publishLocked()
}

// Stage is Learn for one of many registers: Identify may not know of it before Publish.
func (g *Guard) Stage(name string, value []byte, deleted bool) error {
	id, suffix := name, ""
	if i := strings.IndexByte(name, '/'); i >= 0 {
		id, suffix = name[:i], name[i:]
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if suffix == FileAdminSuffix {
		return g.learnFileAdmin(id, value, deleted)
	}
	f := g.facts[id]
	switch err := f.learn(suffix, value, deleted); {
	case err != nil:
		return err
	case f == (facts{}):
		delete(g.facts, id)
	default:
		g.facts[id] = f
		g.hasKeys = true
		g.alone.learnKey(id, g.facts)
	}
	g.admit(id)
	return nil
}

// Static is StaticFingerprints for keys.
func (g *Guard) Static(secrets []Secret) {
	list := make([]Fingerprint, len(secrets))
	for i, s := range secrets {
		list[i] = s.Fingerprint()
	}
	g.StaticFingerprints(list)
}

// StaticFingerprints sets the admin keys from files. They are valid on this node only.
func (g *Guard) StaticFingerprints(keys []Fingerprint) {
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.static
	g.static = make(map[string]facts, len(keys))
	for _, f := range keys {
		g.static[f.id] = facts{known: true, record: KeyRecord{
			Role: Admin, Tenant: DefaultTenant, Hash: HashText(f.hash), Name: "from a file of this node",
		}}
		g.hasKeys = true
	}
	for id := range old {
		g.admit(id)
	}
	for id := range g.static {
		g.admit(id)
	}
	g.publishLocked()
}

// Load calls read, which applies all stored records by Learn, and then starts to admit callers.
func (g *Guard) Load(read func()) {
	g.mu.Lock()
	g.batch++
	g.mu.Unlock()
	read()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.batch--
	g.loaded = true
	g.alone.remember(g.facts)
	g.publishLocked()
}

// admit updates the entry of one key.
func (g *Guard) admit(id string) {
	f, ok := g.static[id]
	name := ""
	if !ok {
		f = g.factsOf(id)
		name = f.record.Name
	}
	delete(g.entries, id)
	if hash, err := f.record.hash(); f.known && !f.revoked && err == nil {
		r := &f.record
		g.entries[id] = &entry{
			caller: Caller{
				Key: id, Name: name, Role: r.Role, Tenant: g.tenant(r.Tenant), rights: r.rights(), reach: r.Scope.compile(), guard: g,
				hasFileKey: ok,
			},
			hash: hash, until: f.until(),
		}
	}
}

func (g *Guard) publishLocked() {
	if g.batch > 0 {
		return
	}
	g.retainLastAdmin()
	t := &table{entries: make(map[uint64]*entry, len(g.entries)), loaded: g.loaded, hasKeys: g.hasKeys}
	for id, e := range g.entries {
		n, ok := parseID([]byte(id))
		if ok {
			t.entries[n] = e
		}
	}
	g.table.Store(t)
}

// Bearer returns the token in the value of an Authorization header, nil for other schemes.
func Bearer(value []byte) []byte {
	const scheme = "bearer "
	if len(value) <= len(scheme) || !bytes.EqualFold(value[:len(scheme)], []byte(scheme)) {
		return nil
	}
	return bytes.TrimLeft(value[len(scheme):], " ")
}

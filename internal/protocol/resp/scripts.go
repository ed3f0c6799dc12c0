package resp

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/protocol/resp/script"
)

// digest is the SHA-1 of a script in lower-case hex digits.
type digest = [40]byte

// program is a script that is ready to run.
type program struct {
	script          *script.Script
	source          []byte
	effects         effects
	checksExistence bool                                     // it has EXISTS
	native          func(c *conn, keys, argv [][]byte) error // runs instead of the script
	refusal         error                                    // why it cannot run, although it compiles
	counts          bool                                     // it increments keys
	countsCalls     bool                                     // it has the command INCR
	countsDown      bool                                     // it has DECR or DECRBY
	size            int                                      // in the cache

	sharedAt atomic.Int64 // when this node last gave it to the others, in unix ms
}

func compile(source []byte) (*program, error) {
	s, err := script.Compile(source)
	if err != nil {
		return nil, &refusalError{&codedError{"ERR", err.Error()}, scriptRefusal, ""}
	}
	p := &program{script: s, source: slices.Clone(source), effects: effectsOfScript(s), size: len(source) + s.Bytes() + programOverhead}
	for _, call := range s.Outline().Calls {
		name := call.Words[0]
		p.checksExistence = p.checksExistence || name == "EXISTS"
		if call.Protected { // the script expects that the command may fail
			continue
		}
		// A script may need a command only when a window ends. Its user should learn of that at the first call.
		if !commands[name].inScripts() && p.refusal == nil {
			p.refusal = notInScripts([]byte(name))
		}
		p.counts = p.counts || hasWord(incrementCommands, name)
		p.countsCalls = p.countsCalls || name == "INCR"
		p.countsDown = p.countsDown || hasWord("DECR DECRBY", name)
	}
	return p, nil
}

// The cache counts what the compiled scripts take in memory. A limiter's script takes about 5 KiB, and the largest script 2 MiB.
const (
	programOverhead   = 256
	maxOwnScriptBytes = 4 << 20
	maxScriptBytes    = 32 << 20
)

// scriptCache has the scripts of all tenants. A client loads a script again if it is missing.
type scriptCache struct {
	mu    sync.RWMutex
	bytes int
	of    map[string]*tenantScripts
}

type tenantScripts struct {
	programs map[digest]*program
	order    []digest // oldest first
	bytes    int
}

func (s *scriptCache) find(tenant string, name digest) *program {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if own := s.of[tenant]; own != nil {
		return own.programs[name]
	}
	return nil
}

// add stores a script. If there are too many, it removes the oldest ones of the tenant that has the most.
func (s *scriptCache) add(tenant string, name digest, p *program) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[string]*tenantScripts{}
	}
	own := s.of[tenant]
	if own == nil {
		own = &tenantScripts{programs: map[digest]*program{}}
		s.of[tenant] = own
	}
	if own.programs[name] != nil {
		return
	}
	own.programs[name], own.order, own.bytes = p, append(own.order, name), own.bytes+p.size
	for s.bytes += p.size; own.bytes > maxOwnScriptBytes || s.bytes > maxScriptBytes; {
		largest := tenant
		for other, scripts := range s.of {
			if s.of[largest] == nil || scripts.bytes > s.of[largest].bytes {
				largest = other
			}
		}
		s.removeOldestLocked(largest)
	}
}

func (s *scriptCache) removeOldestLocked(tenant string) {
	t := s.of[tenant]
	size := t.programs[t.order[0]].size
	delete(t.programs, t.order[0])
	t.order, t.bytes, s.bytes = t.order[1:], t.bytes-size, s.bytes-size
	if len(t.order) == 0 {
		delete(s.of, tenant)
	}
}

func (s *scriptCache) flush(tenant string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.of[tenant] != nil {
		s.removeOldestLocked(tenant)
	}
}

func (c *conn) cachedScript(name digest) *program {
	if p := knownScripts()[name]; p != nil {
		return p
	}
	return c.server.scripts.find(c.tenant, name)
}

// loadScript returns the program of a source.
func (c *conn) loadScript(source []byte) (p *program, err error) {
	name := script.Digest(source)
	if p = c.cachedScript(name); p != nil {
		return p, nil
	}
	load := func() (err error) {
		if p, err = compile(source); err == nil {
			c.server.scripts.add(c.tenant, name, p)
			c.caller.NoteWork(p.size)
		}
		return err
	}
	if c.tx != nil {
		err = load()
	} else {
		err = c.view(load) // so that a tenant compiles on one processor at most
	}
	return p, err
}

// findScript returns the program with a digest, which this node or another one has loaded.
func (c *conn) findScript(arg []byte) (*program, error) {
	var name digest
	if len(arg) != len(name) {
		return nil, errNoScript
	}
	for i, digit := range arg {
		name[i] = digit | 0x20 // lower case
	}
	if p := c.cachedScript(name); p != nil {
		return p, nil
	}
	rec, found, err := c.read(sharedScripts + string(name[:]))
	if err != nil {
		return nil, err
	}
	if !found || script.Digest(rec.Value) != name {
		return nil, errNoScript
	}
	return c.loadScript(rec.Value)
}

const (
	// sharedScripts begins the keys of the store under which nodes pass scripts to each other.
	sharedScripts  = access.ReservedPrefix + "scripts/"
	sharedLifetime = time.Hour
)

// shareScript gives a script to the other nodes. After NOSCRIPT, a client sends SCRIPT LOAD and tries only once more. Behind a load
// balancer, that attempt may reach any node.
func (c *conn) shareScript(p *program, name digest, source []byte) error {
	const patienceInOutage = 250 * time.Millisecond
	s, now := c.server, c.millis()
	if p.size == 0 || !c.mayStore() || now-p.sharedAt.Load() < sharedLifetime.Milliseconds()/2 || !s.Store.Clustered() {
		return nil
	}
	err := c.transact(func() error {
		return c.tx.Set(sharedScripts+string(name[:]), slices.Clone(source), now+sharedLifetime.Milliseconds())
	})
	if err != nil {
		return err
	}
	patience := time.Duration(0)
	if s.Store.CheckReplicas(api.ReplicasAll) != nil {
		patience = patienceInOutage
	}
	_, _ = s.Store.AwaitReplicas(s.ctx, api.ReplicasAll, patience) // a node that is late gets the script later
	p.sharedAt.Store(now)
	return nil
}

// runScript answers SCRIPT LOAD, EXISTS, FLUSH and KILL.
func runScript(c *conn, tenant string, args [][]byte) {
	switch sub := option(args[1]); {
	case sub == "LOAD" && len(args) == 3:
		p, err := c.loadScript(args[2])
		if err != nil {
			c.refuse(err)
			return
		}
		name := script.Digest(args[2])
		_ = c.shareScript(p, name, args[2]) // a tenant whose store is full can still use the script on this node
		c.wrote = false
		c.out.bulk(name[:])
	case sub == "EXISTS" && len(args) > 2:
		if err := c.server.Gateway.AdmitMore(c.caller, len(args)-3, c.now); err != nil {
			c.refuse(err)
			return
		}
		c.out.array(len(args) - 2)
		for _, arg := range args[2:] {
			_, err := c.findScript(arg)
			c.out.boolean(err == nil)
		}
	case sub == "FLUSH" && (len(args) == 2 || len(args) == 3 && hasWord("SYNC ASYNC", option(args[2]))):
		if c.caller == nil || c.caller.May(access.Store) && !c.caller.Scoped() {
			c.server.scripts.flush(tenant)
			c.out.ok()
		} else {
			c.refuse(errFlush)
		}
	case sub == "KILL":
		c.refuse(&codedError{"NOTBUSY", "No scripts in execution right now."})
	default:
		c.reject("want SCRIPT LOAD script, SCRIPT EXISTS digest... or SCRIPT FLUSH")
	}
}

var errFlush = &codedError{"NOPERM", "SCRIPT FLUSH concerns the whole tenant, and needs an API key without a scope that may write"}

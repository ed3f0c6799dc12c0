package api

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

// Gate authenticates requests.
type Gate interface {
	// Identify is called for every request, and must return in well under a microsecond. now is unix ms.
	Identify(token []byte, from access.Origin, now int64) (*access.Caller, access.Verdict)
	// CountRejection counts a call that is refused because Identify has rejected its token.
	CountRejection(token []byte, now int64)
}

// ErrUnauthorized rejects callers without a valid key. Its text does not distinguish missing, wrong, expired and revoked keys.
var ErrUnauthorized = errors.New("a valid API key is needed: Authorization: Bearer ock_…")

var (
	errNoKeyYet = fmt.Errorf("%w; none exists yet, make the first on the node's own machine: clawd key create --role admin", ErrUnauthorized)
	errUnsure   = fmt.Errorf("%w: this node is out of contact, so that it may not know of a revocation (strict-auth); "+
		"if members are lost, run 'clawd members forget' with a key from this node's --admin-key-file", ErrUnavailable)
	errLoading = fmt.Errorf("%w: this node is still loading the cluster's keys", ErrUnavailable)
	errCross   = fmt.Errorf("%w: a page of another origin may not do this as long as there are no API keys", ErrForbidden)
	errProxied = fmt.Errorf("%w; none exists yet, and a proxy forwarded this request from another machine: "+
		"create the first key on the node's machine (clawd key create --role admin), or serve callers without keys (--insecure)", ErrUnauthorized)
	errOtherUser = fmt.Errorf("%w: as long as there are no API keys, other users of the node's machine may only consume, reserve and settle: "+
		"call as the user that runs the node or as root, or let that user create API keys (clawd key create --role admin)", ErrForbidden)
)

// QuotaError reports that a request exceeds a quota of the caller's tenant.
type QuotaError struct {
	Tenant string
	Quota  string        // the name of the quota's JSON member, such as requests_per_second
	Wait   time.Duration // until the same request might pass, 0 = unknown
	Delay  time.Duration // back-pressure: how long to wait before sending the refusal
}

func (e *QuotaError) Error() string {
	return "tenant " + strconv.Quote(e.Tenant) + " has reached its quota of " + e.Quota
}

// Unwrap returns the kind.
func (e *QuotaError) Unwrap() error { return ErrQuota }

// admit authenticates and authorises the caller before any other part of the request is parsed. Without a gate, every caller
// administers the default tenant.
func (s *server) admit(rec *recorder, r *http.Request, rt *route) error {
	if s.Gate != nil && rt.grant.right != access.Open {
		caller, err := identify(rt.grant.gate(s.Gate), r, s.date())
		if err != nil {
			return err
		}
		rec.caller = caller
		if err := rt.grant.checkRole(caller, r); err != nil {
			return err
		}
		rec.mono = mono(s.Now())
		if err := meter(caller, rec.mono, 1, 0); err != nil {
			return err
		}
	}
	if rt.served&whileLoading == 0 && loading(s.Loaded) {
		return ErrLoading
	}
	return rt.grant.checkScope(rec.caller, r)
}

// ErrLoading answers a request that needs the state of a node before the node has it.
var ErrLoading = fmt.Errorf("%w: this node is still loading the cluster's state", ErrUnavailable)

// loading reports whether Options.Loaded is still open. Each way into a node asks when it admits a request, so no backend has to.
func loading(loaded <-chan struct{}) bool {
	select {
	case <-loaded:
		return false
	default:
		return loaded != nil
	}
}

// Admits returns an error unless the caller has the right. It is for handlers outside this package.
func Admits(g Gate, r *http.Request, needs access.Right, now time.Time) error {
	caller, err := identify(g, r, now)
	if err == nil && !caller.May(needs) {
		err = lacks(caller, needs)
	}
	return err
}

// identify authenticates the caller of a request. A caller without a key is trusted because it is a program on this machine,
// so a request that a web page or a proxy may have caused is rejected.
func identify(g Gate, r *http.Request, now time.Time) (*access.Caller, error) {
	from := OriginOfText(r.RemoteAddr)
	isProxied := from != access.Remote && isForwarded(r.Header)
	if isProxied {
		from = access.Remote
	}
	caller, verdict := g.Identify(tokenOf(r), from, now.UnixMilli())
	countRejection(g, verdict, tokenOf(r), now)
	if verdict == access.Closed && isProxied {
		return nil, errProxied
	}
	if err := refusalOf(verdict); err != nil {
		return nil, err
	}
	if caller.Key != "" {
		return caller, nil
	}
	if err := checkHosts(caller.ServedAt, r); err != nil {
		return nil, err
	}
	if isCrossOrigin(r) {
		return nil, errCross
	}
	return caller, nil
}

// countRejection counts a call that gets 401, or the like in another protocol.
func countRejection(g Gate, verdict access.Verdict, token []byte, now time.Time) {
	if verdict == access.Unknown || verdict == access.Closed {
		g.CountRejection(token, now.UnixMilli())
	}
}

// countForbidden counts a call that fails for the role or the scope of its caller. An error about a
// field of a policy is a denial by a list of models, which the limiter has counted.
func countForbidden(caller *access.Caller, err error) {
	if _, isDenial := errors.AsType[*ratelimit.FieldError](err); !isDenial && errors.Is(err, ErrForbidden) {
		caller.CountForbidden()
	}
}

// lacks returns the error for a caller without the required right.
func lacks(caller *access.Caller, needed access.Right) error {
	if caller.Waits() {
		return errLoading
	}
	if caller.IsOtherUser() {
		return errOtherUser
	}
	if caller.IsLead() {
		return fmt.Errorf("%w: the key of a lead only shows the team and its usage, and manages its members: "+
			"raise a member's budget with clawd team set, or ask an administrator", ErrForbidden)
	}
	var roles []string
	for _, role := range slices.Backward(access.Roles) {
		if role.May(needed) {
			roles = append(roles, string(role))
		}
	}
	return fmt.Errorf("%w: role %s may not do this: use a key with one of the roles %s", ErrForbidden, caller.Role, strings.Join(roles, ", "))
}

func refusalOf(v access.Verdict) error {
	switch v {
	case access.Admitted:
		return nil
	case access.Unsure, access.Rescuer:
		return errUnsure
	case access.Loading:
		return errLoading
	case access.Closed:
		return errNoKeyYet
	}
	return ErrUnauthorized
}

// meter counts requests against the tenant's rate. had is how many of the same call are counted already.
func meter(caller *access.Caller, mono, n, had int64) error {
	if wait := caller.Tenant.TakeMore(mono, n, had); wait > 0 {
		t := caller.Tenant
		return &QuotaError{Tenant: t.Name(), Quota: "requests_per_second", Wait: wait, Delay: t.RejectionDelay(mono)}
	}
	return nil
}

// meterMore counts the further checks of a request, after the first.
func meterMore(caller *access.Caller, mono int64, n int) error {
	if caller == nil || n <= 0 {
		return nil
	}
	return meter(caller, mono, int64(n), 1)
}

// monoOf returns when the request of w was admitted.
func monoOf(w http.ResponseWriter) int64 {
	if rec := recorderOf(w); rec != nil {
		return rec.mono
	}
	return 0
}

// mono returns a time in ns of the monotonic clock.
func mono(now time.Time) int64 { return now.Sub(epoch).Nanoseconds() }

var epoch = time.Now()

// tokenOf returns the bearer token of a request. It ignores repeated Authorization headers, because a proxy might use another
// one.
func tokenOf(r *http.Request) []byte {
	if v := r.Header["Authorization"]; len(v) == 1 {
		return access.Bearer([]byte(v[0]))
	}
	return nil
}

// OriginOf returns the origin of a connection with a remote address.
func OriginOf(remote net.Addr) access.Origin {
	switch a := remote.(type) {
	case *net.TCPAddr:
		if a.IP.IsLoopback() {
			return access.Local
		}
	case access.OtherUserAddr:
		return access.OtherUser
	}
	return access.Remote
}

// OriginOfText is OriginOf for the text of an address, as in http.Request.RemoteAddr.
func OriginOfText(remote string) access.Origin {
	if _, ok := access.ParseOtherUserAddr(remote); ok {
		return access.OtherUser
	}
	if a, err := netip.ParseAddrPort(remote); err == nil && a.Addr().Unmap().IsLoopback() {
		return access.Local
	}
	return access.Remote
}

// callerOf returns the caller of the request of w; nil without a gate.
func callerOf(w http.ResponseWriter) *access.Caller {
	if rec := recorderOf(w); rec != nil {
		return rec.caller
	}
	return nil
}

// recorderOf returns the recorder of a request, also behind captures.
func recorderOf(w http.ResponseWriter) *recorder {
	if c, ok := w.(*capture); ok {
		return recorderOf(c.ResponseWriter)
	}
	rec, _ := w.(*recorder)
	return rec
}

// tenantOf returns the caller's tenant, the only one whose data a handler may access.
func tenantOf(w http.ResponseWriter) string { return tenantName(callerOf(w)) }

func tenantName(c *access.Caller) string { return c.TenantName() }

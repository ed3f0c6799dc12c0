package verify

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// contactNodes reads the identity and health of every node.
func (r *run) contactNodes(ctx context.Context) bool {
	errs := eachPeer(r.peers, func(p *peer) error { return p.identify(ctx) })
	var complaints []string
	for i, p := range r.peers {
		r.report.Nodes = append(r.report.Nodes, Node{URL: p.url, Name: p.info.Self, Version: memberOf(p.info, p.id).Version})
		switch {
		case errs[i] != nil:
			complaints = append(complaints, p.url+" "+errorText(errs[i]))
		case p.health.Status == client.HealthFailed:
			complaints = append(complaints, fmt.Sprintf("%s (%s) is not ready: %s", p.name, p.url, failedChecks(p.health)))
		}
	}
	r.report.addResult("nodes answer", strings.Join(complaints, "; "), "%s: %s", countText(len(r.peers), "node"), names(r.peers))
	for _, p := range r.peers {
		if p.health.Status == client.HealthDegraded {
			r.report.add("degraded", Note, "%s is degraded: %s", p.name, failedChecks(p.health))
		}
	}
	return len(complaints) == 0
}

var errNotANode = errors.New("responds, but not like a clawd node (is this the right address?)")

// identify reads the node's identity and health.
func (p *peer) identify(ctx context.Context) (err error) {
	if p.info, err = p.client.Cluster.Get(ctx); err != nil {
		return err
	}
	i := slices.IndexFunc(p.info.Members, func(m client.Member) bool { return m.Name == p.info.Self && m.Node != "" })
	if i < 0 {
		return errNotANode
	}
	p.name, p.id = p.info.Self, p.info.Members[i].Node
	p.health, err = p.client.Health.Check(ctx)
	return err
}

// checkMembership compares the member lists of the nodes.
func (r *run) checkMembership() bool {
	r.report.Cluster = r.peers[0].info.Name
	complaint := r.membershipError()
	r.report.addResult("one cluster", complaint, "%q%s", r.report.Cluster, map[bool]string{
		true: ", each node sees the others as ready",
	}[len(r.peers) > 1])
	if others := r.otherMembers(); len(others) > 0 {
		r.report.add("not asked", Note, "the cluster has other members, which are not checked: %s", strings.Join(others, ", "))
	}
	return complaint == ""
}

// membershipError describes the first two nodes that do not form a cluster.
func (r *run) membershipError() string {
	first := r.peers[0]
	for i, p := range r.peers {
		for _, o := range r.peers[:i] {
			if o.id == p.id {
				return fmt.Sprintf("%s and %s are the same node, %s: name each node once, and no load balancer", o.url, p.url, p.name)
			}
		}
		if p.info.Name != first.info.Name {
			return fmt.Sprintf("%s belongs to the cluster %q, but %s to %q", first.url, first.info.Name, p.url, p.info.Name)
		}
	}
	for _, p := range r.peers {
		for _, o := range r.peers {
			switch m := memberOf(p.info, o.id); {
			case o == p || m.State == client.StateReady:
			case m.State == "":
				return fmt.Sprintf("%s (%s) does not know %s (%s): both belong to a cluster %q, but were never joined (clawd members join)", p.name,
					p.url, o.name, o.url, p.info.Name)
			default:
				return fmt.Sprintf("%s (%s) sees %s as %s", p.name, p.url, o.name, m.State)
			}
		}
	}
	return ""
}

// otherMembers returns the members that the options do not name.
func (r *run) otherMembers() []string {
	others := map[string]bool{}
	for _, p := range r.peers {
		for _, m := range p.info.Members {
			asked := slices.ContainsFunc(r.peers, func(p *peer) bool { return p.id == m.Node })
			if !asked && m.State != client.StateLeft {
				others[fmt.Sprintf("%s (%s)", m.Name, m.State)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(others))
}

func memberOf(c client.ClusterInfo, id string) client.Member {
	for _, m := range c.Members {
		if m.Node == id && id != "" {
			return m
		}
	}
	return client.Member{}
}

// findFailedNodes finds the nodes that no longer respond, so that later checks do not wait for
// them.
func (r *run) findFailedNodes(ctx context.Context) {
	errs := eachPeer(r.peers, func(p *peer) error {
		// Each attempt has the full timeout of the client, because a slow node has not failed.
		for began := time.Now(); ; {
			_, err := p.client.Cluster.Get(ctx)
			if err == nil || time.Since(began) > time.Second {
				return err
			}
			select {
			case <-time.After(pollEvery):
			case <-ctx.Done():
				return err
			}
		}
	})
	for i, p := range r.peers {
		p.down = errs[i]
	}
}

// checkStrict reports the parts of strict limits that no node could use at the start. A cluster without such limits has no result.
func (r *run) checkStrict() {
	var complaints []string
	strict := false
	for _, p := range r.peers {
		s := p.info.Strict
		if s == nil {
			continue
		}
		strict = true
		if s.NoRights {
			complaints = append(complaints, p.name+" may not use its part")
		}
		if s.Awaited > 0 {
			complaints = append(complaints, "a new division waits for "+countText(s.Awaited, "member"))
		}
		if s.Stranded > 0 {
			complaints = append(complaints, fmt.Sprintf("stopped members keep %.0f %% of refill and concurrency", 100*s.Stranded))
		}
		if s.LostBudgets > 0 {
			complaints = append(complaints, fmt.Sprintf("forgotten nodes had %.0f %% of the running budgets", 100*s.LostBudgets))
		}
	}
	slices.Sort(complaints)
	if strict {
		r.report.addResult("strict limits", strings.Join(slices.Compact(complaints), "; "), "all parts are usable")
	}
}

// Clock differences affect the order of registers, but not limits.
const (
	// maxSkew is the difference up to which a node adapts its version clock to a peer.
	maxSkew  = 5 * time.Second
	warnSkew = time.Second
)

// checkClocks reads the clock differences and replication lag that the nodes report at the end.
func (r *run) checkClocks(ctx context.Context) {
	var skew, silent time.Duration
	var between string
	var lag int64
	peers := r.up()
	infos := make([]client.ClusterInfo, len(peers))
	for i, err := range eachPeer(peers, func(p *peer) (err error) {
		infos[slices.Index(peers, p)], err = p.client.Cluster.Get(ctx)
		return err
	}) {
		if err != nil {
			r.report.add("clocks", Fail, "%s %s", peers[i].name, errorText(err))
			return
		}
		for _, o := range peers {
			m := memberOf(infos[i], o.id)
			if s := (time.Duration(m.ClockSkewMS) * time.Millisecond).Abs(); s > skew {
				skew, between = s, fmt.Sprintf(", of %s from the view of %s", o.name, peers[i].name)
			}
			silent, lag = max(silent, time.Duration(m.StalenessMS)*time.Millisecond), max(lag, m.LagRows)
		}
	}
	if len(peers) < 2 {
		return
	}
	status := Pass
	switch {
	case skew > maxSkew:
		status = Fail
	case skew > warnSkew:
		status = Note
	}
	r.report.add("clocks", status, "the largest difference is %v%s; writes are ordered correctly up to %v", rounded(skew), between, maxSkew)
	r.report.add("lag", Note, "at the end, the last update from a peer was at most %v old, and a peer had not acknowledged at most %s",
		rounded(silent), countText(int(lag), "row"))
}

// errorText describes the error of a call to a node that the user has named.
func errorText(err error) string {
	switch {
	case errors.Is(err, errNotANode):
		return err.Error()
	case errors.Is(err, client.ErrUnreachable):
		return "cannot be reached: " + errkind.Cause(err, client.ErrUnreachable).Error()
	case errors.Is(err, client.ErrUnauthorized):
		return "requires a valid API key in CLAWD_API_KEY: " + err.Error()
	case errors.Is(err, client.ErrForbidden):
		return "does not allow this for the API key in CLAWD_API_KEY: " + err.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return "does not respond in time"
	}
	return "failed: " + err.Error()
}

func failedChecks(h client.HealthInfo) string {
	var all []string
	for _, c := range h.Checks {
		if c.Status != client.HealthOK {
			all = append(all, strings.TrimSuffix(c.Name+": "+c.Detail, ": "))
		}
	}
	if len(all) == 0 {
		return h.Status
	}
	return strings.Join(all, ", ")
}

func names(peers []*peer) string {
	all := make([]string, len(peers))
	for i, p := range peers {
		all[i] = p.name
	}
	return strings.Join(all, ", ")
}

// countText formats a number with its noun.
func countText(n int, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "y"):
		return fmt.Sprintf("%d %sies", n, strings.TrimSuffix(noun, "y"))
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

package admin

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// edits says what a draft writes, with the values before and after it. Unlike effects, that reads no usage.
func (s *Admin) edits(d *replica.Draft) (list []wire.Edit) {
	sp := s.spendingOf(d.Tenant)
	for _, name := range d.Names {
		was, is := d.Earlier(name), d.Later(name)
		formerName := d.NameBefore(name)
		if formerName == name && reflect.DeepEqual(was, is) {
			continue
		}
		before := sp.valuesOf(was, d.Before.Table(d.Tenant).Named(formerName))
		after := sp.valuesOf(is, d.After.Table(d.Tenant).Named(name))
		e := wire.Edit{Name: name, Kind: editKind(was, is, formerName != name)}
		var parts []string
		if formerName != name {
			parts = append(parts, "name from "+formerName+" to "+name)
		}
		for i, field := range editedFields {
			switch {
			case before[i] == after[i]:
			case was == nil || is == nil:
				parts = append(parts, field.name+" "+cmp.Or(before[i], after[i]))
			default:
				parts = append(parts, fmt.Sprintf("%s from %s to %s", field.name, cmp.Or(before[i], field.unset), cmp.Or(after[i], field.unset)))
			}
		}
		if e.Kind == wire.EditAdded && isNamedForItsAgents(is) && !d.After.HasBudget(d.Tenant, name) {
			parts = append(parts, "no budget applies")
		}
		e.Detail = strings.Join(parts, "; ")
		list = append(list, e)
	}
	return list
}

func editKind(was, is *ratelimit.Policy, renamed bool) string {
	switch {
	case is == nil:
		return wire.EditRemoved
	case renamed:
		return wire.EditRenamed
	case is.Parent != "" && !is.Team && (was == nil || was.Parent == ""):
		return wire.EditAdded
	case was == nil:
		return wire.EditCreated
	case was.Parent != is.Parent:
		return wire.EditMoved
	}
	return wire.EditChanged
}

var editedFields = [...]struct{ name, unset string }{{"team", "none"}, {"limit", "none"}, {"models", "all"}}

// valuesOf returns the editedFields of a policy in words. p is nil if the policy does not exist.
func (sp *spending) valuesOf(p *ratelimit.Policy, compiled *ratelimit.Compiled) (values [len(editedFields)]string) {
	if p == nil || compiled == nil {
		return values
	}
	var limits []string
	for _, rule := range compiled.Plan.Rules {
		if rule.Policy != compiled.Policy.Name {
			continue
		}
		text := sp.describe(rule)
		if rule.Budget != nil && !rule.Prepaid() && rule.Budget.Zone() != time.UTC {
			text += " in " + rule.Budget.Zone().String()
		}
		if isOnlyBucket := rule.Compiled == nil && rule.Budget == nil && rule.Unit == ratelimit.Tokens; isOnlyBucket {
			text += refillText(p)
		}
		if !rule.Enforced() {
			text += " (not enforced)"
		}
		limits = append(limits, text)
	}
	return [...]string{p.Parent, strings.Join(limits, " and "), strings.Join(p.AllowedModels, ", ")}
}

// refillText says how the policy's own capacity returns.
func refillText(p *ratelimit.Policy) string {
	if p.Algorithm != "" && p.Algorithm != ratelimit.TokenBucket {
		return fmt.Sprintf(" in a %s of %v s", p.Algorithm, p.IntervalSeconds)
	}
	return fmt.Sprintf(" with a refill of %v per %v s", p.RefillRate, p.IntervalSeconds)
}

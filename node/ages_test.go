package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"

	"github.com/openclaw/clawd/test/virtual"
)

// billToday bills one dollar to the marked agent, with a tag.
func billToday(c *aging, id string) {
	c.must(c.nodes[0], c.admin, `POST /v1/usage {"event_id":"`+id+`","agent":"MARK","tag":"tag-`+id+`","model":"m","input_tokens":1000000}`)
	agree(c.t, c.nodes...)
}

func statementOf(c *aging, n *Node, key string) (s wire.Statement) {
	c.t.Helper()
	answer := edgeCaller{c.t, key}.want(http.StatusOK, n, "GET /v1/agents/"+mark+"/usage?from=2027-01-13&to=2027-04-30&group_by=tag")
	if err := json.Unmarshal([]byte(answer), &s); err != nil {
		c.t.Fatal(err)
	}
	return s
}

func tagsOf(s wire.Statement) (tags []string) {
	for _, item := range s.Items {
		tags = append(tags, item.Tag)
	}
	slices.Sort(tags)
	return tags
}

const dollarPerMillion = `PUT /v1/prices/m {"currency":"USD","input_per_million":"1"}`

func TestShorterAgesDeleteOnlyOlderUsageOnAllNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newAging(t)
		a, operator := c.nodes[0], edgeCaller{t, c.admin}
		c.must(a, c.admin, dollarPerMillion)
		for _, day := range []int{0, 30, 65} {
			c.advanceTo(day)
			billToday(c, fmt.Sprint(day))
		}
		c.advanceTo(70)

		const shorter = `PUT /v1/usage/ages {"bill_days":62,"detail_days":10`
		refusal := operator.want(http.StatusConflict, a, shorter+"}")
		for _, loss := range []string{"The bills of 1 agent from 2027-01-13 to 2027-01-13", "times of day of 1 agent from 2027-01-13 to 2027-02-12"} {
			if !strings.Contains(refusal, loss) {
				t.Errorf("the refusal lacks %q: %s", loss, refusal)
			}
		}
		operator.want(http.StatusBadRequest, a, `PUT /v1/usage/ages {"bill_days":61}`)
		if s := statementOf(c, a, c.admin); !slices.Equal(tagsOf(s), []string{"tag-0", "tag-30", "tag-65"}) || s.KeptFrom != "" {
			t.Fatalf("a refused change has left %+v", s)
		}

		operator.want(http.StatusOK, a, shorter+`,"accept_deletion":true}`)
		agree(t, c.nodes...)
		operator.want(http.StatusOK, c.nodes[1], `PUT /v1/usage/ages {"bill_days":400,"detail_days":100}`) // It must revive nothing.
		c.advanceTo(71)
		c.advanceTo(73)
		agree(t, c.nodes...)
		for _, n := range c.nodes {
			s := statementOf(c, n, c.admin)
			if !slices.Equal(tagsOf(s), []string{"", "tag-65"}) || s.Total.String() != "2" || s.KeptFrom != "2027-01-21" {
				t.Errorf("%s shows %+v", n.Name(), s)
			}
			for tag, isKept := range map[string]bool{"tag-0": false, "tag-30": false, "tag-65": true} {
				if slices.Contains(placesWith(t, n, tag), "store b/u") != isKept {
					t.Errorf("%s: the row of %s should be on the disk: %v", n.Name(), tag, isKept)
				}
			}
		}
	})
}

func TestADeletedNameStartsAfresh(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newAging(t)
		a, operator := c.nodes[0], edgeCaller{t, c.admin}
		const member = `PUT /v1/teams/red/members/MARK {"budget":"10/month"}`
		c.must(a, c.admin, dollarPerMillion, `PUT /v1/teams/red {}`, member)
		billToday(c, "first")
		billToday(c, "wrong")
		c.must(a, c.admin, `POST /v1/usage/corrections {"event_id":"wrong","void":true,"reason":"private"}`)
		usedBy := func(owner string) string {
			var page wire.BudgetList
			if err := json.Unmarshal([]byte(operator.want(http.StatusOK, a, "GET /v1/budgets")), &page); err != nil {
				t.Fatal(err)
			}
			return page.Budgets[slices.IndexFunc(page.Budgets, func(b wire.Budget) bool { return b.Owner == owner })].Used
		}

		c.must(a, c.admin, `DELETE /v1/teams/red/members/MARK`, member)
		if used := usedBy(mark); used != "1" {
			t.Errorf("a member who was only removed and added has used %s", used)
		}

		c.must(a, c.admin, `DELETE /v1/teams/red/members/MARK`, `DELETE /v1/agents/MARK`)
		c.advanceTo(1)
		billToday(c, "second")
		c.must(a, c.admin, member, `PUT /v1/teams/red {"budget":"100/month"}`)
		if own, team := usedBy(mark), usedBy("red"); own != "1" || team != "1" {
			t.Errorf("the successor has used %s, want only its own dollar; the team has used %s, want only that of its member", own, team)
		}

		var scoped wire.APIKey
		if err := json.Unmarshal([]byte(operator.want(http.StatusCreated, a, `POST /v1/keys {"role":"agent","agents":["`+mark+`"]}`)), &scoped); err != nil {
			t.Fatal(err)
		}
		if s := statementOf(c, a, scoped.Key); !slices.Equal(tagsOf(s), []string{"tag-second"}) || len(s.Corrections) > 0 {
			t.Errorf("the successor sees %+v", s)
		}
		if s := statementOf(c, a, c.admin); !slices.Contains(tagsOf(s), "tag-first") || len(s.Corrections) != 1 {
			t.Errorf("the operator sees %+v", s)
		}
	})
}

func TestAForgottenAddressLeavesNoDenialsAndNoRank(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newAging(t)
		a := c.nodes[0]
		for _, agent := range []string{"forget-idle:MARK", "paying-customer"} {
			call := `POST /v1/agents/` + agent + `/consume {"policy":{"capacity":1,"refill_rate":1,"interval_seconds":60}}`
			c.must(a, c.admin, call, call)
		}
		c.advanceTo(0)
		if places := append(placesWith(t, a, mark), routesWithMark(c, a)...); !slices.Contains(places, "file denials") {
			t.Fatalf("the denied address is only in %v", places)
		}
		c.advanceTo(1)
		c.advanceTo(2)
		c.advanceTo(3)
		places := slices.DeleteFunc(placesWith(t, a, mark), func(place string) bool { return place == "store j/" })
		if places = append(places, routesWithMark(c, a)...); len(places) > 0 {
			t.Errorf("the address is still in %v", places)
		}
		if !slices.Contains(placesWith(t, a, "paying-customer"), "file denials") {
			t.Error("the denials of another agent are gone")
		}
	})
}

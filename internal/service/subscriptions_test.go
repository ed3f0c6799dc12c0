package service

import (
	"fmt"
	"strings"
	"testing"
)

func proFromDay(day int) string { return fmt.Sprintf(`{"policy":"pro","month_start":%d}`, day) }

func TestAQuotaRenewsOnItsBillingDay(t *testing.T) {
	for _, freeWindow := range []string{"month", "day"} {
		sell(t, tokenBudget("quota", 100, freeWindow), tokenBudget("quota", 500, "month"), func(u seller) {
			u.after(9, "100")
			u.use(100)
			u.move(proFromDay(9), "500") // The webhook is a day late.
			u.use(500)
			u.move("", "0")
			u.move(proFromDay(9), "0")
			u.after(23, "0")
			u.move("", "0") // on 2 February
			u.after(7, "100")
			u.move(proFromDay(17), "500")
			u.use(500)
			u.after(7, "0")
			u.after(1, "500")
		})
	}
}

func TestRolloverOutlastsAPause(t *testing.T) {
	const rolling = `{"name":"quota","capacity":500,"rollover":500,"window":{"unit":"month"}}`
	for _, free := range []string{tokenBudget("quota", 100, "month"), tokenBudget("quota", 100, "day"), `{"name":"c","capacity":100,"prepaid":true}`} {
		sell(t, free, rolling, func(u seller) {
			u.after(9, "100")
			u.move(proFromDay(10), "500")
			u.use(100)
			u.after(31, "900")
			u.move("", "100")
			u.after(2, "100")
			u.move(proFromDay(10), "900")
			u.move(`{"policy":"pro","month_start":10,"limits":{"quota":5000}}`, "5400")
		})
	}
}

func TestCreditKeepsItsStartingAmount(t *testing.T) {
	sell(t, `{"name":"credit","capacity":5,"prepaid":true}`, `{"name":"credit","capacity":0,"prepaid":true}`, func(u seller) {
		u.use(5)
		u.move(toPro, "0")
		u.send(201, "POST budgets/top-ups", `{"id":"1","owner":"c:1","amount":20}`)
		u.wantLeft("c:1", "20")
		u.move(`{"policy":"pro","limits":{"credit":50}}`, "65")
		u.move("", "65")
		u.move(`{"policy":"pro","limits":{"credit":2}}`, "17")
		u.move(toPro, "15")
	})
}

func TestAdjacentPeriodsShareNoDay(t *testing.T) {
	sell(t, tokenBudget("quota", 100, "month"), tokenBudget("quota", 500, "month"), func(u seller) {
		const period = "?period_start=1999-12-16T15:00:00Z&period_end=2000-01-16T15:00:00Z"
		for _, route := range []string{"GET agents/c:1/usage", "GET usage", "GET usage/summary"} {
			if s := u.send(200, route+period+"&zone=Asia/Tokyo", ""); s["from"] != "1999-12-17" || s["to"] != "2000-01-16" {
				t.Errorf("%s covers %v to %v", route, s["from"], s["to"])
			}
			u.refuses(400, route+period, "", "is not midnight in UTC")
			u.refuses(400, route+period+"&to=2000-01-01", "", "use only one pair")
			u.refuses(400, route+"?period_start=2000-01-01", "", "period_end must be a time")
			u.refuses(400, route+"?period_start=2000-01-01&period_end=2000-01-01", "", "an end after it")
			u.refuses(400, route+"?period_start=2000-01-01&period_end=2002-01-01", "", "within 400 days")
		}
	})
}

func TestSupportSeesTheLimitOfADenialAndTheCustomersOfAPlan(t *testing.T) {
	sell(t, tokenBudget("quota", 100, "month"), tokenBudget("quota", 500, "month"), func(u seller) {
		u.use(100)
		u.consume("c:1", 1)
		u.move(toPro, "400")
		if why := strings.Join(u.explanation("c:1", "").Why, " "); !strings.Contains(why, `0 tokens left in the limit "free/quota"`) {
			t.Errorf("the explanation lacks the limit of the last denial: %s", why)
		}
		if counts := fmt.Sprint(u.send(200, "GET assignments", "")["counts"]); counts != "[map[agents:1 policy:pro]]" {
			t.Errorf("the counts of the plans are %s", counts)
		}
	})
}

func TestAHoldEndsUnderTwoSharedLimitsOfConcurrency(t *testing.T) {
	const shared = `"unit":"concurrency","scope":"group"}`
	sell(t, `{"name":"a","capacity":1,`+shared+`,{"name":"b","capacity":2,`+shared, tokenBudget("quota", 500, "month"), func(u seller) {
		for range 2 {
			id := u.send(201, "POST agents/c:1/reservations", `{"tokens":1}`)["id"]
			u.send(200, fmt.Sprint("DELETE reservations/", id), "")
		}
	})
}

func TestACallThatEndsDuringAPauseReturnsItsStrictCredit(t *testing.T) {
	sell(t, tokenBudget("quota", 100, "month"), `{"name":"credit","capacity":20,"prepaid":true,"mode":"strict"}`, func(u seller) {
		u.move(toPro, "20")
		id := u.send(201, "POST agents/c:1/reservations", `{"tokens":15}`)["id"]
		u.move("", "100")
		u.send(200, fmt.Sprint("POST reservations/", id, "/settle"), `{"tokens":5}`)
		u.move(toPro, "15")
		u.use(15)
	})
}

func TestAShortPeriodCarriesOverOnce(t *testing.T) {
	const rolling = `{"name":"quota","capacity":500,"rollover":5000,"window":{"unit":"month"}}`
	sell(t, tokenBudget("quota", 100, "month"), rolling, func(u seller) {
		u.move(proFromDay(10), "500")
		u.move("", "100")
		u.after(11, "100")
		u.move(toPro, "500") // from 10 January to 1 February
		u.after(25, "1000")
		u.move(proFromDay(1), "1000")
	})
}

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

func TestCreditKeepsOnlyTheStartingAmountThatWasSpent(t *testing.T) {
	for _, mode := range []string{"eventual", "strict"} {
		credit := func(start int) string {
			return fmt.Sprintf(`{"name":"credit","capacity":%d,"prepaid":true,"mode":%q}`, start, mode)
		}
		sell(t, credit(5), credit(0), func(u seller) {
			u.move(toPro, "0") // The welcome credit was not spent.
			u.move(`{"policy":"pro","limits":{"credit":5000}}`, "5000")
			u.move("", "5")
			u.use(5)
			u.move(toPro, "0")
			u.topUp("1", 20, "20")
			u.move(`{"policy":"pro","limits":{"credit":50}}`, "65")
			u.use(25)
			u.move("", "20") // The plan has paid for all 30 tokens.
			u.move(`{"policy":"pro","limits":{"credit":32}}`, "22")
			u.move("", "20")
			u.move(toPro, "20")
			u.use(20)
			u.send(204, "DELETE agents/c:1", "")
			u.wantLeft("c:1", "0")
		})
	}
}

func (u seller) topUp(id string, amount int, left string) {
	u.t.Helper()
	u.send(201, "POST budgets/top-ups", fmt.Sprintf(`{"id":%q,"owner":"c:1","amount":%d}`, id, amount))
	u.wantLeft("c:1", left)
}

func paidOn(date string) string { return fmt.Sprintf(`{"policy":"pro","period_start":%q}`, date) }

func TestAReturningCustomerRenewsNoLater(t *testing.T) {
	for _, freeWindow := range []string{"month", "day"} {
		sell(t, tokenBudget("quota", 100, freeWindow), tokenBudget("quota", 500, "month"), func(u seller) {
			u.after(9, "100")
			u.move(proFromDay(10), "500")
			u.use(500)
			u.after(23, "0")
			u.move("", "0") // on 2 February
			u.after(5, map[string]string{"month": "0", "day": "100"}[freeWindow])
			u.move(proFromDay(5), "0")
			u.after(3, "500") // on 10 February
		})
	}
	sell(t, tokenBudget("quota", 100, "month"), tokenBudget("quota", 500, "month"), func(u seller) {
		u.move(toPro, "500") // with calendar months
		u.use(500)
		u.move("", "0")
		u.after(6, "0")
		u.move(proFromDay(5), "0")
		u.after(25, "500") // on 1 February
	})
}

func TestAStatedDateBeginsThePaidPeriodOnce(t *testing.T) {
	for _, freeWindow := range []string{"month", "day"} {
		sell(t, tokenBudget("quota", 100, freeWindow), tokenBudget("quota", 500, "month"), func(u seller) {
			u.after(6, "100")
			u.use(100)
			u.move(paidOn("2000-01-05"), "500")
			u.use(400)
			u.move(paidOn("2000-01-05"), "100")
			u.move(paidOn("1999-12-07"), "100") // An old webhook is no new billing day.
			u.move(paidOn("2000-01-05"), "100")
			u.after(28, "100")
			u.after(1, "500") // on 5 February
			u.refuses(400, "PUT agents/c:1/policy", paidOn("2000-02-07"), "in the future")
			u.refuses(400, "PUT agents/c:1/policy", paidOn("2000-02-05T10:00:00Z"), "without a time")
			u.refuses(400, "POST assignments", `{"assignments":[{"agent":"c:1","policy":"","period_start":"2000-02-05"}]}`, "needs one")
		})
	}
}

func TestAPackOutlastsANewBillingDay(t *testing.T) {
	for _, free := range []string{
		tokenBudget("quota", 100, "month"), tokenBudget("quota", 100, "day"), `{"name":"quota","capacity":100,"window":{"unit":"month"},"mode":"strict"}`,
	} {
		pro := strings.NewReplacer("100", "500", "day", "month").Replace(free)
		sell(t, free, pro, func(u seller) {
			u.after(9, "100")
			u.divideStrictLimits() // No task extends the rights to later periods here.
			u.topUp("1", 50, "150")
			u.use(120)
			u.move(proFromDay(10), "530")
			u.topUp("2", -10, "520")
			u.use(520)
			u.after(31, "500")
		})
	}
	sell(t, tokenBudget("quota", 100, "month"), tokenBudget("quota", 500, "month"), func(u seller) {
		u.topUp("1", 50, "150")
		u.move(proFromDay(20), "550")
		u.use(510)
		u.after(19, "540")
		u.send(200, "POST agents/c:1/reset", "")
		u.wantLeft("c:1", "500")
	})
}

func TestOwnAmountsStayWithTheirPlan(t *testing.T) {
	sell(t, tokenBudget("quota", 100, "month"), tokenBudget("quota", 500, "month"), func(u seller) {
		const own, keep = `{"policy":"pro","limits":{"quota":5000}}`, `{"policy":"pro","month_start":1,"keep_limits":true}`
		u.move(own, "5000")
		u.move(keep, "5000")
		u.move(`{"policy":"pro","limits":{"quota":7},"keep_limits":true}`, "7")
		u.move(toPro, "500")
		u.move(own, "5000")
		u.move(`{"policy":"free","keep_limits":true}`, "100")
		u.move(own, "5000")
		u.move("", "100")
		u.move(keep, "500")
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

package dashboards

import "strings"

// ofPool puts the choice of pools into selectors.
func ofPool(expr string) string { return strings.ReplaceAll(expr, "{@", `{@,pool=~"$pool"`) }

func pooled(metric, legend string) Ask {
	return Ask{Expr: ofPool("sum by (pool) (" + metric + "{@})"), Legend: strings.TrimSpace("{{pool}} " + legend)}
}

func pooledWorst(metric, legend string) Ask {
	return Ask{Expr: ofPool("min by (pool) (" + metric + "{@})"), Legend: strings.TrimSpace("{{pool}} " + legend)}
}

func pooledRate(metric, legend string) Ask {
	return Ask{Expr: ofPool(perSecond(metric, "pool")), Legend: strings.TrimSpace("{{pool}} " + legend)}
}

func adaptive() Dashboard {
	return Dashboard{
		UID: "clawd-adaptive", Title: "clawd / Adaptive refill",
		About:     "Pools: what is asked for, what was forecast, what the downstream takes, and whether the model is trusted.",
		Variables: []Variable{{"pool", "Pool", `label_values(clawd_refill_pool_agents{job=~"$job"}, pool)`}},
		Rows: []Row{
			{Title: "Demand", Panels: []Panel{
				{
					Title: "Forecast and demand", About: "Tokens per second: requested, forecast, and the bound that 95 % of the seconds should " +
						"stay below.", Kind: Series, Unit: "short", Width: 12,
					Asks: []Ask{
						pooledRate("clawd_refill_pool_offered_tokens_total", "asked for"), pooled("clawd_refill_pool_forecast_tokens", "expected"),
						pooled("clawd_refill_pool_bound_tokens", "95 % bound"),
					},
				},
				{
					Title: "Requested and admitted", About: "Tokens per second. The difference was denied.", Kind: Series, Unit: "short", Width: 12,
					Asks: []Ask{
						pooledRate("clawd_refill_pool_offered_tokens_total", "asked for"), pooledRate("clawd_refill_pool_admitted_tokens_total", "admitted"),
						pooledRate("clawd_refill_pool_borrowed_tokens_total", "of it lent"),
					},
				},
				{
					Title: "Forecast for 30 seconds", About: "Tokens per second expected over the current 30 seconds, and their upper bound. " +
						"Use it for autoscaling.", Kind: Series, Unit: "short",
					Asks: []Ask{
						pooled("clawd_refill_pool_window_forecast_tokens", "expected"), pooled("clawd_refill_pool_window_bound_tokens", "95 % bound"),
					},
				},
				{
					Title: "Denied calls by reason", About: "Unavoidable: the pool had no tokens. Avoidable: " +
						"the tokens were reserved for guarantees. Ceiling: the maximum rate of the agent.", Kind: Series, Unit: "ops", Stack: true,
					Asks: []Ask{{Expr: ofPool(perSecond("clawd_refill_pool_throttled_total", "kind")), Legend: "{{kind}}"}},
				},
				{
					Title: "Active agents", About: "Active agents of the pool, by node.", Kind: Series, Unit: "short",
					Asks: []Ask{{Expr: ofPool("sum by (pool,instance) (clawd_refill_pool_agents{@})"), Legend: "{{pool}} {{instance}}"}},
				},
			}},
			{Title: "Capacity", Panels: []Panel{
				{
					Title: "Capacity of the downstream", About: "Tokens per second that the downstream can serve, " +
						"as estimated by each node from feedback. All nodes use the median estimate.", Kind: Series, Unit: "short", Width: 12,
					Asks: []Ask{
						{Expr: ofPool("clawd_refill_pool_capacity_estimate_tokens{@}"), Legend: "{{pool}} by {{instance}}"},
						pooledWorst("clawd_refill_pool_capacity_agreed_tokens", "agreed"),
					},
				},
				{
					Title: "Capacity by node", About: "Tokens per second that each node may admit. Their sum never exceeds the capacity.", Kind: Series,
					Unit: "short", Stack: true, Width: 12,
					Asks: []Ask{{Expr: ofPool("clawd_refill_pool_part_tokens{@}"), Legend: "{{pool}} {{instance}}"}},
				},
				{
					Title: "Planned refill", About: "Sum of the rates planned for the active agents.", Kind: Series, Unit: "short",
					Asks: []Ask{pooled("clawd_refill_pool_refill_tokens", "")},
				},
				{
					Title: "Guarantees met", About: "Share of the guaranteed rates that can be served. Below 1, " +
						"the guarantees exceed the capacity of the downstream.", Kind: Series, Unit: "percentunit",
					Asks: []Ask{pooledWorst("clawd_refill_pool_guarantee_ratio", "")},
				},
				{
					Title: "Queue delay of the downstream", About: "Last reported queue delay.", Kind: Series, Unit: "s",
					Asks: []Ask{{Expr: ofPool("max by (pool) (clawd_refill_pool_queue_delay_seconds{@})"), Legend: "{{pool}}"}},
				},
				{
					Title: "Capacity reductions", About: "Reductions of the capacity estimate because of congestion, per minute.", Kind: Series,
					Unit: "short",
					Asks: []Ask{{Expr: ofPool(perSecond("clawd_refill_pool_capacity_cuts_total", "pool")) + " * 60", Legend: "{{pool}}"}},
				},
				{
					Title: "Feedback", About: "Feedback reports per second, and rejected reports.", Kind: Series, Unit: "ops",
					Asks: []Ask{
						{Expr: perSecond("clawd_refill_feedback_reports_total", ""), Legend: "taken in"},
						pooledRate("clawd_refill_pool_feedback_refused_total", "refused"),
					},
				},
			}},
			{Title: "Trust in the model", Panels: []Panel{
				{
					Title: "Confidence", About: "Weight of the forecast in the plan.", Kind: Series, Unit: "percentunit",
					Asks: []Ask{pooledWorst("clawd_refill_pool_confidence_ratio", "")},
				},
				{
					Title: "Skill", About: "Quality of the forecast: 0 equals a slow moving average, 1 is perfect.", Kind: Series, Unit: "percentunit",
					Asks: []Ask{pooledWorst("clawd_refill_pool_skill_ratio", "")},
				},
				{
					Title: "Coverage", About: "Share of the seconds within the forecast bound. The target is 0.95.", Kind: Series, Unit: "percentunit",
					Asks: []Ask{pooledWorst("clawd_refill_pool_coverage_ratio", "")},
				},
				{
					Title: "Fallback", About: "Nodes that use static rates instead of the forecast.", Kind: Series, Unit: "short",
					Asks: []Ask{pooled("clawd_refill_pool_fallback", "")},
				},
				{
					Title: "Fallbacks by reason", About: "Changes from the forecast to static rates, by reason.", Kind: Series, Unit: "short",
					Asks: []Ask{{Expr: ofPool("sum by (reason) (clawd_refill_pool_fallbacks_total{@})"), Legend: "{{reason}}"}},
				},
				{
					Title: "Adaptive agents without a pool", About: "Agents by the effect of the plan on their rate.", Kind: Series, Unit: "short",
					Stack: true,
					Asks:  ask("sum by (rate) (clawd_refill_adaptive_agents{@})", "{{rate}}"),
				},
				{
					Title: "Planning time", About: "Time to plan all pools and adaptive rates, once per second.", Kind: Series, Unit: "s",
					Asks: []Ask{
						{Expr: quantile("0.5", "clawd_refill_plan_duration_seconds_bucket", ""), Legend: "p50"},
						{Expr: quantile("0.99", "clawd_refill_plan_duration_seconds_bucket", ""), Legend: "p99"},
					},
				},
				{
					Title: "Failed plans", About: "Plans per minute that were not published, were late, or came from a node that became unreachable.",
					Kind: Series, Unit: "short",
					Asks: []Ask{
						{Expr: perSecond("clawd_refill_publish_errors_total", "") + " * 60", Legend: "not told"},
						{Expr: perSecond("clawd_refill_late_plans_total", "") + " * 60", Legend: "late"},
						{Expr: perSecond("clawd_refill_decisions_expired_total", "") + " * 60", Legend: "expired"},
					},
				},
			}},
		},
	}
}

package dashboards

func money() Dashboard {
	return Dashboard{
		UID: "clawd-tenants", Title: "clawd / Tenants and money",
		About: "Tokens, quotas and charges by tenant. These are rates for monitoring; statements (clawd usage) contain the exact amounts.",
		Rows: []Row{
			{Title: "Tenants", Panels: []Panel{
				{
					Title: "Tokens by tenant", About: "Tokens used per second.", Kind: Series, Unit: "short", Stack: true, Width: 12,
					Asks: ask(perSecond("clawd_tenant_tokens_total", "tenant"), "{{tenant}}"),
				},
				{
					Title: "Share of tokens", About: "Share of all tokens in the selected time range.", Kind: Bars, Unit: "percentunit", Width: 12,
					Asks: []Ask{{Expr: `topk(10, sum by (tenant) (increase(clawd_tenant_tokens_total{@}[$__range])) ` +
						`/ on () group_left () sum (increase(clawd_tenant_tokens_total{@}[$__range])))`, Legend: "{{tenant}}", Instant: true}},
				},
				{
					Title: "Denied by quota", About: "Requests per second that a quota of the tenant denied.", Kind: Series, Unit: "reqps",
					Asks: ask(perSecond("clawd_tenant_refused_total", "tenant"), "{{tenant}}"),
				},
				{
					Title: "Change streams by tenant", About: "Open watches.", Kind: Series, Unit: "short",
					Asks: ask("sum by (tenant) (clawd_tenant_watchers{@})", "{{tenant}}"),
				},
				{
					Title: TokensPerAgent, About: "Tokens used per second. Agents outside the default tenant are shown as tenant/agent.", Kind: Series,
					Unit: "short", Min: "5m",
					Asks: ask("sum by (agent_id) (rate(openclaw_tokens_used_total{@}[5m]))", "{{agent_id}}"),
				},
			}},
			{Title: "Money", Panels: []Panel{
				{
					Title: "Charge per hour", About: "Charges for usage events and settled reservations at the current rate, by currency. Corrections are not subtracted.",
					Kind: Series, Unit: "short", Width: 12,
					Asks: ask("sum by (currency) (rate(clawd_usage_charged_total{@}[$__rate_interval])) * 3600", "{{currency}}"),
				},
				{
					Title: "Charge in the selected time range", About: "By currency.", Kind: Stat, Unit: "short", Width: 6,
					Asks: []Ask{{Expr: "sum by (currency) (increase(clawd_usage_charged_total{@}[$__range]))", Legend: "{{currency}}", Instant: true}},
				},
				{
					Title: "Projected monthly charge", About: "30 days at the rate of the selected time range.", Kind: Stat, Unit: "short", Width: 6,
					Asks: []Ask{
						{Expr: "sum by (currency) (rate(clawd_usage_charged_total{@}[$__range])) * 30 * 86400", Legend: "{{currency}}", Instant: true},
					},
				},
				{
					Title: "Usage events", About: "Usage events billed per second, and duplicates that were not billed again.", Kind: Series, Unit: "ops",
					Asks: []Ask{
						{Expr: perSecond("clawd_usage_events_total", ""), Legend: "billed"},
						{Expr: perSecond("clawd_usage_duplicates_total", ""), Legend: "had been billed"},
					},
				},
				{
					Title: "Corrections", About: "Charges per minute that were reversed or restored because two nodes had billed the same event.",
					Kind: Series, Unit: "short",
					Asks: ask(perSecond("clawd_usage_corrections_total", "instance")+" * 60", "{{instance}}"),
				},
				{
					Title: "Conflicts", About: "Events rejected because their ID was billed with different content. The client reuses IDs.", Kind: Series,
					Unit: "short",
					Asks: ask("sum by (instance) (clawd_usage_conflicts_total{@})", "{{instance}}"),
				},
			}},
		},
	}
}

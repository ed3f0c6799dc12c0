package dashboards

// TokensPerAgent is the panel that the tutorial of the Python package shows.
const TokensPerAgent = "Token Consumption per AI Agent"

func overview() Dashboard {
	return Dashboard{
		UID: "clawd-overview", Title: "clawd / Overview",
		About: "Health, load, latency and denials of the cluster.",
		Rows: []Row{
			{Title: "Now", Height: 4, Panels: []Panel{
				{
					Title: "Decisions", About: "Decisions per second, over all nodes.", Kind: Stat, Unit: "ops", Width: 4,
					Asks: ask(perSecond("clawd_limiter_decisions_total", ""), ""),
				},
				{
					Title: "Denied", About: "Share of the decisions that were denials. A sudden rise means that an agent misbehaves or a limit is " +
						"too low.", Kind: Stat, Unit: "percentunit", Width: 4, Alarm: [2]float64{.3, .6},
					Asks: ask(perSecond(`clawd_limiter_decisions_total{result="denied"}`, "")+" / "+perSecond("clawd_limiter_decisions_total", ""), ""),
				},
				{
					Title: "Latency p99", About: "Server-side latency of consume calls and reservations, 99th percentile.", Kind: Stat, Unit: "s", Width: 4,
					Alarm: [2]float64{.01, .05},
					Asks:  ask(quantile("0.99", decisionLatency, ""), ""),
				},
				{
					Title: "Nodes", About: "Nodes that answer the scrape, by role.", Kind: Stat, Unit: "short", Width: 4,
					Asks: []Ask{
						{Expr: "count(" + onFullNodes("clawd_build_info{@}") + ") or vector(0)", Legend: "full"},
						{Expr: "count(" + edgeNodes + ") or vector(0)", Legend: "edge"},
					},
				},
				{
					Title: "Degraded", About: "Nodes with a degraded service. The panel by cause, below, shows the reason.", Kind: Stat, Unit: "short",
					Width: 4, Alarm: [2]float64{1, 2},
					Asks: ask("sum(max by (instance) (clawd_node_degraded{@}))", ""),
				},
				{
					Title: "Estimated unreported tokens", About: "Estimate of the tokens of one agent that peers have not reported yet, " +
						"over the busiest agents.", Kind: Stat, Unit: "short", Width: 4,
					Asks: ask("max(clawd_replica_overshoot_bound_tokens{@})", ""),
				},
			}},
			{Title: "Refusals and mistakes", Panels: []Panel{
				{
					Title: "Refused calls by cause", About: "Calls per second that a limit, an API key or a quota has refused, on all listeners.",
					Kind: Series, Unit: "ops", Stack: true,
					Asks: ask(perSecond("clawd_refused_calls_total", "cause"), "{{cause}}"),
				},
				{
					Title: "Locked-out agents", About: "Agents that were served, until most of them were refused at once. " +
						"Enforcement off counts the tenants and policies whose limits deny nothing.", Kind: Series, Unit: "short",
					Asks: []Ask{
						{Expr: "sum(max by (group) (clawd_agents_locked_out{@}))", Legend: "locked out"},
						{Expr: "max(clawd_agents_served{@})", Legend: "served by the busiest node"},
						{Expr: "max(clawd_enforcement_off{@})", Legend: "enforcement off"},
					},
				},
				{
					Title: "Unsettled reservations", About: "An expired reservation counts as used, and has no bill.", Kind: Series, Unit: "short",
					Asks: []Ask{
						{Expr: "max(clawd_holds_open{@})", Legend: "open"},
						{Expr: perSecond("clawd_holds_expired_total", ""), Legend: "expired per second"},
					},
				},
				{
					Title: "Usage without a price", About: "Usage events per second whose model had no price. They cost nothing until it has one.",
					Kind: Series, Unit: "ops",
					Asks: ask(perSecond("clawd_usage_unpriced_total", ""), "unpriced"),
				},
			}},
			{Title: "Decisions", Panels: []Panel{
				{
					Title: "Decisions by result", About: "Decisions per second.", Kind: Series, Unit: "ops", Stack: true,
					Asks: ask(perSecond("clawd_limiter_decisions_total", "result"), "{{result}}"),
				},
				{
					Title: "Tokens by result", About: "Requested tokens per second, by decision.", Kind: Series, Unit: "short", Stack: true,
					Asks: ask(perSecond("clawd_limiter_tokens_total", "result"), "{{result}}"),
				},
				{
					Title: TokensPerAgent, About: "Tokens used per second, for the busiest agents of each node; the others are summed as other.",
					Kind: Series, Unit: "short", Min: "5m",
					Asks: ask("sum by (agent_id) (rate(openclaw_tokens_used_total{@}[5m]))", "{{agent_id}}"),
				},
				{
					Title: "Busiest agents", About: "Tokens used in the selected time range.", Kind: Bars, Unit: "short",
					Asks: []Ask{
						{
							Expr: `topk(10, sum by (agent_id) (increase(openclaw_tokens_used_total{@,agent_id!="other"}[$__range])))`, Legend: "{{agent_id}}",
							Instant: true,
						},
					},
				},
				{
					Title: "Decisions by node", About: "Shows whether the load balancer distributes calls evenly.", Kind: Series, Unit: "ops", Stack: true,
					Asks: summed(perSecond("clawd_limiter_decisions_total", "instance")),
				},
				{
					Title: "Refunded tokens", About: "Tokens refunded per second.", Kind: Series, Unit: "short",
					Asks: ask(onFullNodes(perSecond("clawd_limiter_refunded_tokens_total", "instance")), "{{instance}}"),
				},
			}},
			{Title: "Shadow limits", Panels: []Panel{
				{
					Title: "Would be denied, by limit", About: "Calls per second that a shadow limit would deny.", Kind: Series, Unit: "ops", Width: 12,
					Asks: ask(perSecond("clawd_limiter_shadow_denials_total", "tenant, limit"), "{{tenant}}: {{limit}}"),
				},
				{
					Title: "Would be denied, by agent", About: "Calls since the nodes started, for the agents that shadow limits affect most.",
					Kind: Bars, Unit: "short", Width: 12,
					Asks: []Ask{{
						Expr:   "topk(10, sum by (tenant, limit, agent_id) (clawd_limiter_shadow_agent_denials_total{@}))",
						Legend: "{{agent_id}} ({{limit}})", Instant: true,
					}},
				},
			}},
			{Title: "Calls", Panels: []Panel{
				{
					Title: "Latency of decisions", About: "From the request headers to the end of the response, measured by the node.", Kind: Series,
					Unit: "s",
					Asks: []Ask{
						{Expr: quantile("0.5", decisionLatency, ""), Legend: "p50"},
						{Expr: quantile("0.9", decisionLatency, ""), Legend: "p90"},
						{Expr: quantile("0.99", decisionLatency, ""), Legend: "p99"},
					},
				},
				{
					Title: "Calls by route", About: "Requests per second.", Kind: Series, Unit: "reqps", Stack: true,
					Asks: ask(perSecond("clawd_http_requests_total", "method,route"), "{{method}} {{route}}"),
				},
				{
					Title: "Calls that failed", About: "Responses per second with status 500 or above. 429 is a decision, not a failure.", Kind: Series,
					Unit: "reqps",
					Asks: ask(perSecond(`clawd_http_requests_total{code=~"5.."}`, "code,route"), "{{code}} {{route}}"),
				},
				{
					Title: "Calls by status", About: "Responses per second, by status code.", Kind: Series, Unit: "reqps", Stack: true,
					Asks: ask(perSecond("clawd_http_requests_total", "code"), "{{code}}"),
				},
				{
					Title: "Requests in flight", About: "Requests that the router is serving, including open change streams. " +
						"Calls on the fast path are not counted.", Kind: Series, Unit: "short",
					Asks: summed("sum by (instance) (clawd_http_requests_in_flight{@})"),
				},
				{
					Title: "Change streams", About: "Open watches of keys.", Kind: Series, Unit: "short",
					Asks: ask(onFullNodes("sum by (instance) (clawd_http_watchers{@})"), "{{instance}}"),
				},
			}},
			{Title: "Health", Panels: []Panel{
				{
					Title: "Degraded, by cause", About: "1 while the service of a node is degraded for this reason; edge nodes are counted. " +
						"docs/operate/operations.md has a runbook for each.", Kind: Series, Unit: "short",
					Asks: []Ask{
						{Expr: onFullNodes("max by (instance,reason) (clawd_node_degraded{@})"), Legend: "{{instance}} {{reason}}"},
						{Expr: "sum by (reason) (" + onEdgeNodes("clawd_node_degraded{@}") + ")", Legend: "edge nodes {{reason}}"},
					},
				},
				{
					Title: "Free disk", About: "Free share of the data disk. An alert fires below 10 %; the node stops writing below 5 %.", Kind: Series,
					Unit: "percentunit",
					Asks: ask("clawd_disk_free_bytes{@} / clawd_disk_size_bytes{@}", "{{instance}}"),
				},
				{
					Title: "Flush p99", About: "Duration of a flush including its fsync. It shows the health of the disk.", Kind: Series, Unit: "s",
					Asks: ask(quantile("0.99", "clawd_flush_duration_seconds_bucket", "instance"), "{{instance}}"),
				},
			}},
		},
	}
}

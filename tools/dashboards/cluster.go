package dashboards

func cluster() Dashboard {
	return Dashboard{
		UID: "clawd-cluster", Title: "clawd / Cluster and sync",
		About: "Membership, staleness, and the cost of replication.",
		Rows: []Row{
			{Title: "Members", Panels: []Panel{
				{
					Title: "Reachable peers", About: "Peers that each node can reach. Different values per node indicate a partition.", Kind: Series,
					Unit: "short",
					Asks: ask("clawd_peers_alive{@}", "{{instance}}"),
				},
				{
					Title: "Staleness", About: "Maximum time since the last update from an active peer. Overshoot grows with it.", Kind: Series, Unit: "s",
					Asks: ask("clawd_replica_staleness_seconds{@}", "{{instance}}"),
				},
				{
					Title: "Estimated unreported tokens", About: "Estimate of the tokens of one agent that peers have not reported yet.",
					Kind: Series, Unit: "short",
					Asks: ask("clawd_replica_overshoot_bound_tokens{@}", "{{instance}}"),
				},
				{
					Title: "Staleness by peer", About: "Time since the node last had all rows of the peer.", Kind: Series, Unit: "s",
					Asks: ask("clawd_peer_staleness_seconds{@}", "{{instance}} of {{peer}}"),
				},
				{
					Title: "Backlog by peer", About: "Time by which one node is behind the changes of another. Both nodes measure it.",
					Kind: Series, Unit: "s",
					Asks: []Ask{
						{Expr: "clawd_peer_behind_seconds{@}", Legend: "{{instance}} behind {{peer}}"},
						{Expr: "clawd_peer_delay_seconds{@}", Legend: "{{peer}} behind {{instance}}, says the sender"},
					},
				},
				{
					Title: "Lag by peer", About: "Rows that the peer has not acknowledged.", Kind: Series, Unit: "short",
					Asks: ask("clawd_peer_lag_rows{@}", "{{instance}} to {{peer}}"),
				},
				{
					Title: "Clock skew", About: "Wall clock of the peer minus that of the node. It affects registers and holds only. " +
						"Synchronise the clocks if it exceeds one second.", Kind: Series, Unit: "s",
					Asks: []Ask{
						{Expr: "clawd_peer_clock_skew_seconds{@}", Legend: "{{instance}} sees {{peer}}"},
						{Expr: "clawd_clock_error_seconds{@}", Legend: "error of {{instance}}"},
					},
				},
				{
					Title: "Membership changes", About: "Joins, leaves and failures per minute.", Kind: Series, Unit: "short",
					Asks: ask(perSecond("clawd_member_changes_total", "instance")+" * 60", "{{instance}}"),
				},
				{
					Title: "Shares taken over", About: "Shares of failed peers that the node took over since its start.", Kind: Series, Unit: "short",
					Asks: ask("clawd_replica_released_shares_total{@}", "{{instance}}"),
				},
				{
					Title: "Tokens charged after a crash", About: "Tokens charged at a start for consumption that a crash may have lost.", Kind: Series,
					Unit: "short",
					Asks: ask("clawd_replica_recovered_tokens_total{@}", "{{instance}}"),
				},
			}},
			edgeRow(),
			{Title: "Replication", Panels: []Panel{
				{
					Title: "Rows merged", About: "New rows received from peers per second.", Kind: Series, Unit: "ops",
					Asks: ask(perSecond("clawd_merge_rows_total", "instance"), "{{instance}}"),
				},
				{
					Title: "Pages merged", About: "Pages accepted from peers per second. An idle peer sends one per second.", Kind: Series, Unit: "ops",
					Asks: ask(perSecond("clawd_merge_pages_total", "instance"), "{{instance}}"),
				},
				{
					Title: "Bytes between nodes", About: "Bytes pushed and pulled per second.", Kind: Series, Unit: "Bps", Stack: true,
					Asks: []Ask{
						{Expr: perSecond("clawd_push_bytes_total", ""), Legend: "pushed"},
						{Expr: perSecond("clawd_pull_bytes_total", ""), Legend: "pulled"},
						{Expr: perSecond("clawd_snapshot_bytes_total", ""), Legend: "loaded by empty nodes"},
					},
				},
				{
					Title: "Bytes per merged row", About: "Network cost of sending one row to one peer.", Kind: Series, Unit: "bytes",
					Asks: ask(perSecond("clawd_push_bytes_total", "")+" / "+perSecond("clawd_merge_rows_total", ""), "bytes"),
				},
				{
					Title: "Pull rounds", About: "Anti-entropy rounds per second, and those that failed.", Kind: Series, Unit: "ops",
					Asks: []Ask{
						{Expr: perSecond("clawd_pull_rounds_total", ""), Legend: "begun"}, {Expr: perSecond("clawd_pull_errors_total", ""), Legend: "failed"},
					},
				},
				{
					Title: "Failed pushes", About: "Errors, pages dropped by full queues, and pages rejected because an earlier one is missing. " +
						"Pulls repair all of them.", Kind: Series, Unit: "ops",
					Asks: []Ask{
						{Expr: perSecond("clawd_push_errors_total", ""), Legend: "errors"},
						{Expr: perSecond("clawd_push_dropped_total", ""), Legend: "dropped"},
						{Expr: perSecond("clawd_push_gaps_total", ""), Legend: "gaps"},
					},
				},
				{
					Title: "Registers merged", About: "Policies, API keys, prices and other registers per second.", Kind: Series, Unit: "ops",
					Asks: ask(perSecond("clawd_merge_registers_total", "instance"), "{{instance}}"),
				},
				{
					Title: "Gaps", About: "Pushed pages that a node rejected because an earlier page is missing.", Kind: Series, Unit: "ops",
					Asks: ask(perSecond("clawd_merge_gaps_total", "instance"), "{{instance}}"),
				},
			}},
			{Title: "Strict limits", Panels: []Panel{
				{
					Title: "Parts of the nodes", About: "Part of each refilling limit that a node has. What is missing to 100 % is unusable.",
					Kind: Series, Unit: "percentunit", Stack: true,
					Asks: ask("clawd_rights_part_ratio{@}", "{{instance}}"),
				},
				{
					Title: "Questions for rights", About: "Questions to other nodes per second, by answer.", Kind: Series, Unit: "ops", Stack: true,
					Asks: ask(perSecond("clawd_rights_asked_total", "answer"), "{{answer}}"),
				},
				{
					Title: "Denials without rights", About: "Denials per second although the limit may not be exhausted.", Kind: Series, Unit: "ops",
					Asks: []Ask{
						{Expr: perSecond("clawd_rights_unreachable_denials_total", ""), Legend: "a node does not answer"},
						{Expr: perSecond("clawd_rights_closed_denials_total", ""), Legend: "no rights on the node"},
					},
				},
				{
					Title: "Awaited members", About: "Members for which a new division of the limits waits.", Kind: Series, Unit: "short",
					Asks: ask("clawd_rights_awaited_nodes{@}", "{{instance}}"),
				},
			}},
			{Title: "Must stay at zero", Panels: []Panel{
				{
					Title: "Rejected messages", About: "Messages that were malformed, from another cluster, or from a sender that failed authentication.",
					Kind: Series, Unit: "ops",
					Asks: ask(perSecond("clawd_merge_rejected_total", "reason"), "{{reason}}"),
				},
				{
					Title: "Rows repaired by consistency checks", About: "Rows that were missing although the version vector covered them. " +
						"Each one indicates a bug or a damaged disk.", Kind: Series, Unit: "short",
					Asks: []Ask{{Expr: "sum by (instance) (clawd_audit_repaired_rows_total{@})", Legend: "{{instance}}"}},
				},
				{
					Title: "Forged pages", About: "Pages that contain more rows of this node's run than the node wrote.", Kind: Series, Unit: "short",
					Asks: ask("sum by (instance) (clawd_merge_echoes_total{@})", "{{instance}}"),
				},
				{
					Title: "Unreadable registers", About: "Registers written by a newer version, or damaged.", Kind: Series, Unit: "short",
					Asks: ask("sum by (instance) (clawd_replica_unreadable_registers_total{@})", "{{instance}}"),
				},
				{
					Title: "Consistency checks", About: "Comparisons of all totals per hour, and those that failed.", Kind: Series, Unit: "short",
					Asks: []Ask{
						{Expr: "sum (increase(clawd_audit_rounds_total{@}[1h]))", Legend: "done"},
						{Expr: "sum (increase(clawd_audit_errors_total{@}[1h]))", Legend: "failed"},
						{Expr: "max (clawd_audit_age_seconds{@} / clawd_audit_interval_seconds{@})", Legend: "intervals since the last one"},
					},
				},
				{
					Title: "Panics", About: "Panics of request handlers. Each one is a bug.", Kind: Series, Unit: "short",
					Asks: summed("sum by (instance) (clawd_http_panics_total{@})"),
				},
			}},
		},
	}
}

func edgeRow() Row {
	return Row{Title: "Edge nodes", Panels: []Panel{
		{
			Title: "Edge nodes", About: "Edge nodes that the full nodes know, that answer the scrape, and that have had no answer for 5 s.",
			Kind: Series, Unit: "short",
			Asks: []Ask{
				{Expr: "max(clawd_edge_nodes{@})", Legend: "in contact"},
				{Expr: "count(" + edgeNodes + ")", Legend: "scraped"},
				{Expr: "sum(" + edgeNodes + " > bool 5)", Legend: "cut off"},
			},
		},
		{
			Title: "Staleness of edge nodes", About: "Time since the last complete answer of a full node. Overshoot grows with it.",
			Kind: Series, Unit: "s",
			Asks: []Ask{{Expr: "max(" + edgeNodes + ")", Legend: "highest"}, {Expr: "quantile(0.5, " + edgeNodes + ")", Legend: "median"}},
		},
		{
			Title: "Stalest edge nodes", About: "The ten with the oldest answer. Select one under Node to see only its lines.",
			Kind: Bars, Unit: "s",
			Asks: []Ask{{Expr: "topk(10, " + edgeNodes + ")", Legend: "{{instance}}", Instant: true}},
		},
		{
			Title: "Decided and forwarded", About: "Per second, over all edge nodes. They relieve the full nodes only of what they decide.",
			Kind: Series, Unit: "ops",
			Asks: []Ask{
				{Expr: "sum(" + onEdgeNodes(perSecond("clawd_limiter_decisions_total", "instance")) + ")", Legend: "decisions"},
				{Expr: perSecond("clawd_edge_forwarded_total", ""), Legend: "forwarded requests"},
			},
		},
		{
			Title: "Reports and notices", About: "Reports that edge nodes send per second, and levels that they receive.", Kind: Series, Unit: "ops",
			Asks: []Ask{
				{Expr: perSecond("clawd_edge_reports_total", "result"), Legend: "reports {{result}}"},
				{Expr: perSecond("clawd_edge_notices_total", ""), Legend: "notices"},
			},
		},
		{
			Title: "Rows of edge nodes", About: "Rows that each full node books for edge nodes per second.", Kind: Series, Unit: "ops", Stack: true,
			Asks: ask(perSecond("clawd_edge_rows_total", "instance"), "{{instance}}"),
		},
	}}
}

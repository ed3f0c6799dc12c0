package dashboards

func machine() Dashboard {
	return Dashboard{
		UID: "clawd-runtime", Title: "clawd / Go, Pebble and the machine",
		About: "Resources of the process, and the state of its store.",
		Rows: []Row{
			{Title: "Process", Panels: []Panel{
				{
					Title: "CPU", About: "Processor cores in use.", Kind: Series, Unit: "short",
					Asks: highest("rate(process_cpu_seconds_total{@}[$__rate_interval])", ""),
				},
				{
					Title: "CPU per decision", About: "Total CPU time divided by the number of decisions.", Kind: Series, Unit: "s",
					Asks: ask(perSecond("process_cpu_seconds_total", "")+" / "+perSecond("clawd_limiter_decisions_total", ""), ""),
				},
				{
					Title: "Memory", About: "Resident memory, and the part of it that the Go heap uses.", Kind: Series, Unit: "bytes",
					Asks: append(highest("process_resident_memory_bytes{@}", " resident"), highest("go_memstats_heap_inuse_bytes{@}", " heap")...),
				},
				{
					Title: "Goroutines", About: "A number that only grows indicates a leak.", Kind: Series, Unit: "short",
					Asks: highest("go_goroutines{@}", ""),
				},
				{
					Title: "Garbage collections", About: "A second.", Kind: Series, Unit: "ops",
					Asks: highest("rate(go_gc_duration_seconds_count{@}[$__rate_interval])", ""),
				},
				{
					Title: "Longest GC pause", About: "The longest recent stop-the-world pause.", Kind: Series, Unit: "s",
					Asks: highest(`go_gc_duration_seconds{@,quantile=~"1|1.0"}`, ""),
				},
				{
					Title: "Allocations", About: "Bytes allocated per second.", Kind: Series, Unit: "Bps",
					Asks: highest("rate(go_memstats_alloc_bytes_total{@}[$__rate_interval])", ""),
				},
				{
					Title: "File descriptors", About: "Open file descriptors, and their limit.", Kind: Series, Unit: "percentunit",
					Asks: highest("process_open_fds{@} / process_max_fds{@}", ""),
				},
				{
					Title: "Versions", About: "Nodes by version. More than one is normal only during an upgrade.", Kind: Series, Unit: "short",
					Stack: true, Asks: ask("count by (version) (clawd_build_info{@})", "{{version}}"),
				},
			}},
			{Title: "Backups and limits of the deployment", Panels: []Panel{
				{
					Title: "Age of the last backup", About: "Empty without scheduled backups, and before the first one.",
					Kind: Series, Unit: "s",
					Asks: ask("time() - max by (job) (clawd_backup_last_success_timestamp_seconds{@} > 0)", "{{job}}"),
				},
				{
					Title: "Certificates expire in", About: "The earliest expiry among the nodes.", Kind: Series, Unit: "s",
					Asks: ask("min by (certificate) (clawd_certificate_expiry_timestamp_seconds{@}) - time()", "{{certificate}}"),
				},
				{
					Title: "Memory limit in use", About: "Resident memory of the full nodes divided by the limit of the control group.",
					Kind: Series, Unit: "percentunit",
					Asks: ask("process_resident_memory_bytes{@} / (clawd_memory_limit_bytes{@} > 0)", "{{instance}}"),
				},
			}},
			{Title: "Cells", Panels: []Panel{
				{
					Title: "Buckets and counters", About: "Resident buckets and counters. Idle ones are evicted.", Kind: Series, Unit: "short",
					Asks: ask("clawd_replica_hot_cells{@}", "{{instance}}"),
				},
				{
					Title: "Dirty cells", About: "Cells that changed since the last flush.", Kind: Series, Unit: "short",
					Asks: ask("clawd_replica_dirty_cells{@}", "{{instance}}"),
				},
				{
					Title: "Evictions and collections", About: "Cells evicted, and rows collected or started again, per second.", Kind: Series,
					Unit: "ops",
					Asks: []Ask{
						{Expr: perSecond("clawd_replica_evicted_cells_total", ""), Legend: "evicted"}, {Expr: perSecond("clawd_replica_collected_rows_total",
							""), Legend: "collected"}, {Expr: perSecond("clawd_replica_births_total", ""), Legend: "born again"},
					},
				},
			}},
			{Title: "Flushes", Panels: []Panel{
				{
					Title: "Flush duration", About: "Duration of a flush including its fsync.", Kind: Heatmap, Unit: "s", Width: 12,
					Asks: ask("sum by (le) (increase(clawd_flush_duration_seconds_bucket{@}[$__rate_interval]))", "{{le}}"),
				},
				{
					Title: "Flushes", About: "Flushes per second. An idle node does not flush.", Kind: Series, Unit: "ops", Width: 6,
					Asks: ask(perSecond("clawd_flush_duration_seconds_count", "instance"), "{{instance}}"),
				},
				{
					Title: "Bytes flushed", About: "A second.", Kind: Series, Unit: "Bps", Width: 6,
					Asks: ask(perSecond("clawd_flush_bytes_total", "instance"), "{{instance}}"),
				},
				{
					Title: "Failed flushes", About: "Flushes that the disk rejected. The next flush retries their content.", Kind: Series, Unit: "short",
					Asks: ask("sum by (instance) (clawd_flush_errors_total{@})", "{{instance}}"),
				},
				{
					Title: "Durability lost", About: "1 while the node cannot write changes to disk.", Kind: Series, Unit: "short",
					Asks: ask("clawd_durability_degraded{@}", "{{instance}}"),
				},
			}},
			{Title: "Pebble", Panels: []Panel{
				{
					Title: "Store on disk", About: "All files of the store.", Kind: Series, Unit: "bytes",
					Asks: ask("clawd_storage_disk_bytes{@}", "{{instance}}"),
				},
				{
					Title: "Write-ahead log", About: "Bytes written to the log per second.", Kind: Series, Unit: "Bps",
					Asks: ask("rate(clawd_storage_wal_written_bytes_total{@}[$__rate_interval])", "{{instance}}"),
				},
				{
					Title: "Write amplification", About: "Bytes written to the log divided by bytes flushed.", Kind: Series, Unit: "short",
					Asks: ask(perSecond("clawd_storage_wal_written_bytes_total", "instance")+" / "+perSecond("clawd_flush_bytes_total", "instance"),
						"{{instance}}"),
				},
				{
					Title: "Level 0", About: "Files and sublevels. Writes stall at 24 sublevels.", Kind: Series, Unit: "short",
					Asks: []Ask{
						{Expr: "clawd_storage_l0_files{@}", Legend: "{{instance}} files"},
						{Expr: "clawd_storage_l0_sublevels{@}", Legend: "{{instance}} sublevels"},
					},
				},
				{
					Title: "Read amplification", About: "Number of tables that a read may have to search.", Kind: Series, Unit: "short",
					Asks: ask("clawd_storage_read_amplification{@}", "{{instance}}"),
				},
				{
					Title: "Pending compaction", About: "Estimated bytes that compactions still have to write.", Kind: Series, Unit: "bytes",
					Asks: ask("clawd_storage_compaction_debt_bytes{@}", "{{instance}}"),
				},
				{
					Title: "Compactions and table writes", About: "A minute.", Kind: Series, Unit: "short",
					Asks: []Ask{
						{Expr: perSecond("clawd_storage_compactions_total", "") + " * 60", Legend: "compactions"},
						{Expr: perSecond("clawd_storage_memtable_flushes_total", "") + " * 60", Legend: "tables written"},
					},
				},
				{
					Title: "Block cache hits", About: "Share of block reads served from the cache.", Kind: Series, Unit: "percentunit",
					Asks: ask(perSecond("clawd_storage_cache_hits_total", "instance")+" / ("+perSecond("clawd_storage_cache_hits_total", "instance")+" + "+
						perSecond("clawd_storage_cache_misses_total", "instance")+")", "{{instance}}"),
				},
				{
					Title: "Cache and memtables", About: "Block cache, memory tables and write buffers.", Kind: Series, Unit: "bytes",
					Asks: []Ask{
						{Expr: "clawd_storage_cache_bytes{@}", Legend: "{{instance}} cache"},
						{Expr: "clawd_storage_memtable_bytes{@}", Legend: "{{instance}} tables"},
						{Expr: "clawd_storage_wal_bytes{@}", Legend: "{{instance}} live logs"},
						{Expr: "clawd_storage_write_buffer_bytes{@}", Legend: "{{instance}} write buffers"},
					},
				},
				{
					Title: "Write stalls", About: "Share of the time during which writes were stalled.", Kind: Series, Unit: "percentunit",
					Asks: ask("rate(clawd_storage_write_stall_seconds_total{@}[$__rate_interval])", "{{instance}}"),
				},
				{
					Title: "Slow operations and failures", About: "Stalls, file operations longer than 5 s, and failed background work, since the start.",
					Kind: Series, Unit: "short",
					Asks: []Ask{
						{Expr: "sum (clawd_storage_write_stalls_total{@})", Legend: "stalls"}, {
							Expr:   "sum (clawd_storage_slow_writes_total{@})",
							Legend: "slow",
						}, {Expr: "sum (clawd_storage_background_errors_total{@})", Legend: "failed"},
					},
				},
				{
					Title: "Open snapshots", About: "Snapshots of pulls, backups and listings. An old snapshot keeps deleted data on disk.", Kind: Series,
					Unit: "short", Asks: ask("clawd_storage_views{@}", "{{instance}}"),
				},
			}},
		},
	}
}

// Command surge measures how well clawd protects a real HTTP service during a surge: requests of fifty agents increase from
// 10,000 to 30,000 per second and back, through a real node, to a service with a capacity of G per second; once with static
// limits and once with a pool. With -write it updates bench/refill.md, its plots, and the figures for
// docs/operate/cost.md.
//
//	wrk ──► gateway ──► clawd: is the request allowed?
//	           └──────► downstream service, if it is
//
// wrk follows a schedule (surge.lua): it sends each request when it is due, however slow the responses are, as long as it has
// a free connection, and counts those that it sent late. The gateway is a typical client of clawd, and reports the state of
// the service once per second. There are no retries.
//
// All rates are divided by -scale, because generator, gateway, clawd and service share the machine. The limiter depends only
// on their ratios, down to a few hundred requests per second, where random variation of the arrivals becomes visible.
// The first comparison is repeated beside a process that takes half a core.
// Two further runs measure the CPU load of clawd alone at the full rates.
package main

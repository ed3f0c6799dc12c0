package main

import (
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/node"
)

// registerGateways declares the flags of the listeners for other protocols than the API.
func registerGateways(f *pflag.FlagSet, g *node.Gateways) {
	f.StringVar(&g.Redis, "redis-addr", "", "listen address for clients of Redis (default: none)")
	f.StringVar((*string)(&g.RedisDurability), "redis-durability", "sync",
		"when a write by a client of Redis is answered: sync (when it is on disk), async (at once; a crash loses about one "+
			"--flush-interval) or async-counters (at once only for increments and their expiries)")
	f.StringSliceVar(&g.RedisWindows, "redis-windows", nil,
		"PREFIX=DURATION: a key with this prefix that INCR finds without an expiry gets one, in case the client's EXPIRE is lost; can be repeated")
	f.BoolVar(&g.RedisAllowFlush, "redis-allow-flushdb", false, "allow FLUSHDB in database 0, where it also deletes the keys of the HTTP API")
	f.StringVar(&g.Check, "check-addr", "", "listen address for HTTP gateways that ask before they forward a request (default: none)")
	registerSidecarGateway(f, &g.Sidecar)
	f.StringVar(&g.Envoy, "envoy-addr", "", "listen address of the rate limit service for Envoy, gRPC (default: none)")
	f.BoolVar(&g.EnvoyAtomic, "envoy-atomic", false, "if one descriptor of a request from Envoy is denied, the others consume nothing")
}

// gatewayAddrs lists the flags with their values.
func gatewayAddrs(g *node.Gateways) [][2]string {
	return [][2]string{{"redis-addr", g.Redis}, {"check-addr", g.Check}, {"envoy-addr", g.Envoy}, {"sidecar-addr", g.Sidecar.Addr}}
}

// Package scenes compares clawd's learned limits with two controls, in scenes that it draws from a
// seed. A scene has an upstream and its callers. It runs in virtual time without adaptation, under
// several static limits, and with the code that decides in a node: waiting.Queue for a pool with an
// upstream, and refill.Controller for agents' rates and for pools of rates.
//
// A second kind of scene has an ordinary API that fails and recovers, behind one node and behind three.
// A third kind has a service whose requests take turns in a waiting.Queue that learns its slots.
//
// The upstreams share no code with clawd. `make scenes` prints the results, and
// SCENEARGS="-first 17 -scenes 1 -trace" follows one scene. docs/internals/pools.md has the method.
package scenes

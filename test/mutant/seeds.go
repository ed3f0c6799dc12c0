package mutant

import "cmp"

// knownSeeds have caught the bugs that only few schedules reveal. The search for such a bug begins at its seed. If a change of
// the simulator has given the seed another meaning, the search goes on from there, and prints the new seed.
var knownSeeds = map[string]uint64{
	"claimall":        1341,
	"carrystored":     10922,
	"clamp1h":         3232,
	"earlyack":        1081,
	"epochcollected":  2766,
	"floormin":        9361,
	"forgetowed":      6016,
	"givesunsaved":    1639,
	"markbeforesync":  787,
	"placesuncrowded": 1844,
	"roomonarrival":   3656,
	"stallednotagain": 755,
	"store429":        794,
	"tiebreak":        1391,
	"tierorder":       1588,
	"tombstoneearly":  936,
}

func (b *Binaries) firstSeed(m *Mutant) uint64 { return cmp.Or(b.From, knownSeeds[m.Name], 1) }

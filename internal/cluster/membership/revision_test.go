package membership

import "testing"

func TestTheRevisionsOfEarlierReleasesFollowFromTheirVersions(t *testing.T) {
	for version, want := range map[string]int{
		"v0.2.0+dev": 0, "v0.3.0": 0, "a58a972930bd": 0, "unknown": 0, "v0.3.0+dev": RevisionTeams, "38adae8a9e6b": RevisionTeams,
	} {
		if got := revisionOf(map[string]string{tagVersion: version}); got != want {
			t.Errorf("%s has revision %d, expected %d", version, got, want)
		}
	}
	if got := revisionOf(Tags{Version: "v0.3.0+dev"}.Encode()); got != RevisionPacking {
		t.Errorf("this release has revision %d", got)
	}
}

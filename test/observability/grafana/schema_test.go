// Package grafana checks the dashboards against Grafana's own types. An unknown field or a wrong type is an error here,
// and would be a broken panel there.
//
// It is a separate module, so that clawd does not depend on Grafana.
package grafana

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/grafana/grafana-foundation-sdk/go/bargauge"
	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/variants"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/heatmap"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
	"github.com/grafana/grafana-foundation-sdk/go/units"
)

// known lists the units in use. Grafana shows an unknown unit as plain text after the number.
var known = map[string]bool{
	units.Short: true, units.PercentUnit: true, units.Seconds: true, units.BytesIEC: true,
	units.BytesPerSecondSI: true, units.OpsPerSecond: true, units.RequestsPerSecond: true,
}

func TestGrafanaUnderstandsTheDashboards(t *testing.T) {
	kinds := cog.NewRuntime() // without them, the options of panels and queries are not checked
	for _, k := range []variants.PanelcfgConfig{timeseries.VariantConfig(), stat.VariantConfig(), bargauge.VariantConfig(), heatmap.VariantConfig()} {
		kinds.RegisterPanelcfgVariant(k)
	}
	kinds.RegisterDataqueryVariant(prometheus.VariantConfig())
	files, err := filepath.Glob("../../../deploy/grafana/dashboards/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d dashboards, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if err := new(dashboard.Dashboard).UnmarshalJSONStrict(text); err != nil && err.Error() != "" { // success is an error without text
				t.Error(err)
			}
			var d dashboard.Dashboard
			if err := json.Unmarshal(text, &d); err != nil {
				t.Fatal(err)
			}
			if err := d.Validate(); err != nil {
				t.Error(err)
			}
			panels := 0
			for _, p := range d.Panels {
				if p.Panel == nil {
					continue // the title of a row
				}
				panels++
				if p.Panel.FieldConfig == nil || p.Panel.FieldConfig.Defaults.Unit == nil || !known[*p.Panel.FieldConfig.Defaults.Unit] {
					t.Errorf("panel %q has no unit that Grafana knows", *p.Panel.Title)
				}
			}
			if panels == 0 {
				t.Error("no panels")
			}
		})
	}
}

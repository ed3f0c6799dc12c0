package api_test

import (
	"context"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// UsageClosing is always that of a day.
func (d *double) UsageClosing(_ context.Context, _ string) (wire.UsageClosing, error) {
	leave, err := d.enter(false)
	defer leave()
	return wire.UsageClosing{Days: 1}, err
}

// SetUsageClosing accepts everything.
func (d *double) SetUsageClosing(_ context.Context, _ string, _ wire.UsageClosing) error {
	leave, err := d.enter(true)
	defer leave()
	return err
}

// UsageAges are always the defaults.
func (d *double) UsageAges(context.Context) wire.UsageAges {
	return wire.UsageAges{BillDays: 400, DetailDays: 100}
}

// SetUsageAges accepts everything.
func (d *double) SetUsageAges(_ context.Context, in wire.UsageAgesRequest, _ bool) (wire.ChangedUsageAges, error) {
	leave, err := d.enter(true)
	defer leave()
	return wire.ChangedUsageAges{UsageAges: in.UsageAges, Deletes: []string{}}, err
}

func TestAges(t *testing.T) {
	newBench(t, api.Options{}).run([]exchange{
		{"GET /v1/usage/ages", "", nil, 200, `{"bill_days":400,"detail_days":100}`},
		{"PUT /v1/usage/ages", `{"bill_days":90,"detail_days":30}`, nil, 200, `{"bill_days":90,"detail_days":30,"deletes":[]}`},
		{"PUT /v1/usage/ages", `{}`, nil, 400, `{"type":"about:blank","title":"Bad Request","status":400,"detail":"body must have bill_days or detail_days",…`},
	})
}

func TestClosing(t *testing.T) {
	newBench(t, api.Options{}).run([]exchange{
		{"GET /v1/usage/closing", "", nil, 200, `{"days":1}`},
		{"PUT /v1/usage/closing", `{"days":7}`, nil, 200, `{"days":7}`},
		{"PUT /v1/usage/closing", `{"days":36}`, nil, 400, `{"type":"about:blank","title":"Bad Request","status":400,"detail":"days must be between 1 and 35",…`},
		{"PUT /v1/usage/closing", `{}`, nil, 400, `{"type":"about:blank","title":"Bad Request","status":400,"detail":"days must be between 1 and 35",…`},
	})
}

package telemetry

import (
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// maxTenantSeries limits the tenants with series of their own; the others are summed
// as "other".
const maxTenantSeries = 200

// tenantCollector exports the activity and the quotas of all tenants, for the
// operators of the node.
type tenantCollector struct {
	state                              *State
	tokens, refused, watchers, charged *prometheus.Desc
	quota, used                        *prometheus.Desc
}

func newTenantCollector(s *State) *tenantCollector {
	label, limits := []string{"tenant"}, []string{"tenant", "quota"}
	return &tenantCollector{
		state:    s,
		tokens:   prometheus.NewDesc("clawd_tenant_tokens_total", "Tokens this node admitted, by tenant.", label, nil),
		refused:  prometheus.NewDesc("clawd_tenant_refused_total", "Requests rejected by a quota of the tenant.", limits, nil),
		quota:    prometheus.NewDesc("clawd_tenant_quota", "Quotas of the tenant.", limits, nil),
		used:     prometheus.NewDesc("clawd_tenant_quota_used", "Used part of the quotas.", limits, nil),
		watchers: prometheus.NewDesc("clawd_tenant_watchers", "Open change streams of the tenant on this node.", label, nil),
		charged: prometheus.NewDesc("clawd_usage_charged_total",
			"Charges for usage events and settlements on this node, without later corrections. Statements are exact.", []string{"currency"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *tenantCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.tokens, c.refused, c.watchers, c.charged, c.quota, c.used} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. Two names may have the same label, and a
// series must not appear twice, so values are summed by label first.
func (c *tenantCollector) Collect(ch chan<- prometheus.Metric) {
	r := c.state.Recorder
	tokens := map[string]float64{}
	charged := map[string]float64{}
	watchers := map[string]float64{}
	r.TenantTokens.each(func(name string, amount uint64) { tokens[tenantLabel(name)] += float64(amount) / ratelimit.Token })
	r.Charges.each(func(currency string, amount uint64) {
		charged[tenantLabel(currency)] += float64(amount) / float64(rating.Unit)
	})
	quotas := newQuotaSums()
	tenants := c.state.Guard.Tenants()
	slices.SortFunc(tenants, func(a, b *access.Tenant) int { return strings.Compare(a.Name(), b.Name()) })
	for i, t := range tenants {
		label := tenantLabel(t.Name())
		if i >= maxTenantSeries {
			label = otherAgents
		}
		watchers[label] += float64(t.Watchers())
		quotas.add(c.state, t, label)
	}
	sendAll(ch, c.tokens, prometheus.CounterValue, tokens)
	sendAll(ch, c.charged, prometheus.CounterValue, charged)
	sendAll(ch, c.watchers, prometheus.GaugeValue, watchers)
	sendQuotas(ch, c.refused, prometheus.CounterValue, quotas.refused)
	sendQuotas(ch, c.quota, prometheus.GaugeValue, quotas.limit)
	sendQuotas(ch, c.used, prometheus.GaugeValue, quotas.used)
}

// quotaSums are the values of quotas, by the label of the tenant.
type quotaSums struct{ refused, limit, used map[quotaLabel]float64 }

type quotaLabel struct {
	tenant string
	quota  access.QuotaName
}

func newQuotaSums() quotaSums {
	return quotaSums{map[quotaLabel]float64{}, map[quotaLabel]float64{}, map[quotaLabel]float64{}}
}

// add adds the quotas of a tenant that are set or have refused a request, and that of
// requests always.
func (q *quotaSums) add(s *State, t *access.Tenant, label string) {
	for _, name := range access.QuotaNames() {
		at := quotaLabel{label, name}
		limit := name.Of(t.Quota())
		refused := t.Refused(name)
		if limit == 0 && refused == 0 && name != access.RequestsPerSecond {
			continue
		}
		q.refused[at] += float64(refused)
		if limit == 0 || label == otherAgents {
			continue // a sum of limits has no meaning
		}
		q.limit[at] += float64(limit)
		if !name.Rate() {
			q.used[at] += float64(s.QuotaUse(t, name))
		}
	}
}

func sendQuotas(ch chan<- prometheus.Metric, d *prometheus.Desc, kind prometheus.ValueType, by map[quotaLabel]float64) {
	for at, value := range by {
		ch <- prometheus.MustNewConstMetric(d, kind, value, at.tenant, at.quota.String())
	}
}

// sendAll exports a value for each value of a label.
func sendAll(ch chan<- prometheus.Metric, d *prometheus.Desc, kind prometheus.ValueType, by map[string]float64) {
	for label, value := range by {
		ch <- prometheus.MustNewConstMetric(d, kind, value, label)
	}
}

// tenantLabel is a name as a label value, which must be UTF-8.
func tenantLabel(name string) string {
	if name == "" {
		name = api.DefaultTenant
	}
	return strings.ToValidUTF8(name, "?")
}

// TenantMetrics serves /metrics to a tenant: the usage of its busiest agents at this
// node and its quotas, and nothing about the node or about other tenants. quotaUse is
// that of State.
func (r *Recorder) TenantMetrics(t *access.Tenant, quotaUse func(*access.Tenant, access.QuotaName) int64, more ...prometheus.Collector) http.Handler {
	reg := prometheus.NewRegistry()
	reg.MustRegister(oneTenant{tenant: t, top: r.TopAgents, quotaUse: quotaUse})
	reg.MustRegister(more...)
	return promhttp.HandlerFor(reg, promhttp.HandlerOpts{EnableOpenMetrics: true})
}

type oneTenant struct {
	tenant   *access.Tenant
	top      *TopAgents
	quotaUse func(*access.Tenant, access.QuotaName) int64
}

var (
	oneTenantTokens = prometheus.NewDesc("openclaw_tokens_used_total",
		"Tokens used at this node, for the tenant's agents among the busiest.", []string{"agent_id"}, nil)
	oneTenantRefused  = prometheus.NewDesc("clawd_tenant_refused_total", "Requests rejected by a quota of the tenant.", []string{"quota"}, nil)
	oneTenantQuota    = prometheus.NewDesc("clawd_tenant_quota", "Quotas of the tenant.", []string{"quota"}, nil)
	oneTenantUsed     = prometheus.NewDesc("clawd_tenant_quota_used", "Used part of the quotas.", []string{"quota"}, nil)
	oneTenantWatchers = prometheus.NewDesc("clawd_tenant_watchers", "Open change streams of the tenant on this node.", nil, nil)
)

// Describe implements prometheus.Collector.
func (c oneTenant) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{oneTenantTokens, oneTenantRefused, oneTenantQuota, oneTenantUsed, oneTenantWatchers} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. The series of an agent starts when the agent
// becomes one of the busiest, and starts again after it was not for a while.
func (c oneTenant) Collect(ch chan<- prometheus.Metric) {
	for name, amount := range c.top.usage(c.tenant.Name()) {
		ch <- prometheus.MustNewConstMetric(oneTenantTokens, prometheus.CounterValue, float64(amount)/ratelimit.Token, nameLabel(name))
	}
	for _, q := range access.QuotaNames() {
		ch <- prometheus.MustNewConstMetric(oneTenantRefused, prometheus.CounterValue, float64(c.tenant.Refused(q)), q.String())
		limit := q.Of(c.tenant.Quota())
		if limit == 0 {
			continue
		}
		ch <- prometheus.MustNewConstMetric(oneTenantQuota, prometheus.GaugeValue, float64(limit), q.String())
		if !q.Rate() {
			ch <- prometheus.MustNewConstMetric(oneTenantUsed, prometheus.GaugeValue, float64(c.quotaUse(c.tenant, q)), q.String())
		}
	}
	ch <- prometheus.MustNewConstMetric(oneTenantWatchers, prometheus.GaugeValue, float64(c.tenant.Watchers()))
}

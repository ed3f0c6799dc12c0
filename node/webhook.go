package node

import (
	"path/filepath"

	"github.com/openclaw/clawd/node/webhook"
)

func (n *Node) newWebhook() *webhook.Sender {
	results := n.registry.Counters("clawd_webhook_events_total", "Webhook events by result: delivered, retried or dropped.",
		"result", webhook.Delivered, webhook.Retried, webhook.Dropped)
	return webhook.New(n.options.Webhook, filepath.Join(n.options.DataDir, "webhook"), n.log, func(result string) {
		results.WithLabelValues(result).Inc()
	})
}

package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// newVault writes a new mesh secret to a data directory, and returns the vault that a node derives
// from it.
func newVault(dir string) (*vault.Vault, error) {
	secrets := transport.SingleSecret(transport.NewSecret())
	if err := os.WriteFile(filepath.Join(dir, keys.SecretFile), []byte(secrets.Text()), 0o600); err != nil {
		return nil, err
	}
	return vault.New(secrets.Keys("secrets")...)
}

// configure creates a calendar, secrets, a limit, state and webhooks. It creates no alerts, because
// a node that opens the sample would send their notifications.
func (m *mesh) configure(user *core.Principal) error {
	country := "DE"
	requests := []core.Request{
		&schedules.SetCalendar{Name: "office", Country: &country, Days: []state.CalendarDay{{Date: "12-24", Name: "Christmas Eve"}, {Date: "12-31", Name: "New Year's Eve"}}},
		&settings.SetLimit{Workspace: m.workspace, Name: "warehouse-db", Most: 4, By: user.Label()},
		&variables.SetVariable{Workspace: m.workspace, Name: "currency", Value: state.Value{Data: []byte(`"EUR"`)}},
	}
	for _, name := range []string{"DATABASE_URL", "BANK_API_KEY"} {
		requests = append(requests, &auth.SetSecret{Workspace: m.workspace, Name: name, Sealed: m.vault.Seal(m.workspace, name, "sample value"), By: user.Label()})
	}
	for _, hook := range []struct {
		name   string
		config state.WebhookConfig
	}{
		{"new-order", state.WebhookConfig{Module: "stock", Target: "ship_order"}},
		{"site-changed", state.WebhookConfig{Module: "web", Target: "publish"}},
		{"paid", state.WebhookConfig{Event: "paid:{order}"}},
	} {
		hook.config.PerMinute, hook.config.MaxSize = 60, 1<<20
		requests = append(requests, &triggers.AddWebhook{Workspace: m.workspace, Name: hook.name, Terms: hook.config, Sealed: m.vault.Seal(m.workspace, "webhook "+hook.name, "sample-webhook-secret")})
	}
	for _, r := range requests {
		if _, err := m.requestAny(user, r); err != nil {
			return err
		}
	}
	return nil
}

// simulateWebhooks schedules deliveries to the webhooks. One delivery is refused, one webhook is
// paused, and no run consumes the events.
func (m *mesh) simulateWebhooks(user *core.Principal) {
	v := m.store.View()
	orderHook, paymentHook := v.Webhook(m.workspace, "new-order"), v.Webhook(m.workspace, "paid")
	for range 20 {
		m.at(m.workingTime(m.now), func() error {
			_, err := m.request(nil, &triggers.CallWebhook{RequestID: m.id(), Webhook: orderHook.ID, Sealed: orderHook.Sealed, Module: orderHook.Terms.Module, Target: orderHook.Terms.Target,
				Arguments: m.arguments(findFlow(orderHook.Terms.Target))})
			return err
		})
	}
	for i, number := range []int{89_412, 89_530} {
		m.at(m.end-int64(20-9*i)*hour, func() error {
			_, err := m.request(nil, &triggers.CallEventWebhook{RequestID: m.id(), Webhook: paymentHook.ID, Sealed: paymentHook.Sealed, Key: fmt.Sprint("paid:", number),
				Value: state.Value{Data: fmt.Appendf(nil, `{"type":"dict","items":["order",%d,"amount",79.95]}`, number)}})
			return err
		})
	}
	paused := true
	m.requestAt(m.end-2*24*hour, user, &triggers.ChangeWebhook{Workspace: m.workspace, Name: "site-changed", Paused: &paused})
	m.requestAt(m.end-50*minute, nil, &triggers.NoteRefusal{Webhook: paymentHook.ID, Why: "the body has no field order", Proven: true})
}

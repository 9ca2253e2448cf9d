package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/api/webhook"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

const webhooksHelp = `A POST request to the address of a webhook starts its workflow. The address works at every node, and needs no token but a secret of its own.

  coflux webhooks add orders shop/order
  coflux webhooks add price shop/price --wait 20s
  coflux webhooks add pushes ci/build --body payload --header event=X-GitHub-Event
  coflux webhooks add payments shop/paid --body event --sender stripe
  coflux webhooks add tickets help/triage --body ticket --signature X-Signature --id body:ticket.id

The fields of a JSON object or a form are the arguments, unless --body names a parameter for all of it. The sender shows the secret in the address
or as 'Authorization: Bearer SECRET'. GitHub and GitLab get the address without it, and the secret in their own field.

--sender says how a service signs its requests, and where it puts the delivery id by which a redelivery is recognized. For other services, use
--signature and --id.`

// secretOptions read a secret that the sender has made.
type secretOptions struct{ file string }

func (o *secretOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.file, "secret-file", "", "take the secret from a `FILE` instead of making one; - reads stdin")
}

func (o *secretOptions) addTo(a *app, fields map[string]any) (err error) {
	var text string
	switch o.file {
	case "":
		return nil
	case "-":
		text, err = a.input()
	default:
		var data []byte
		if data, err = os.ReadFile(o.file); err == nil {
			text, err = decode.Clean(data)
		}
	}
	if err != nil {
		return fmt.Errorf("the secret was not read: %w", err)
	}
	fields["secret"] = strings.TrimSpace(text)
	return nil
}

// webhooksPutOptions add a webhook or update one.
type webhooksPutOptions struct {
	secretOptions
	add           bool
	flags         *pflag.FlagSet
	body, maxSize string
	headers       []string
	wait          time.Duration
	perMinute     int
	sender        webhook.Sender
}

func (o *webhooksPutOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	usual := func(value string) string { return "" }
	if o.add {
		o.secretOptions.AddFlags(f)
		usual = func(value string) string { return " (default " + value + ")" }
	}
	f.StringVar(&o.body, "body", "", "give the whole body to this `PARAMETER`; \"\" = its fields are the arguments")
	f.StringArrayVar(&o.headers, "header", nil, "give a parameter the value of a header, as `PARAMETER=HEADER`; may be repeated, \"\" = none")
	f.Var((*human.DurationFlag)(&o.wait), "wait", "answer with the result if the run ends within this time, at most 5m; 0 = answer at once")
	f.IntVar(&o.perMinute, "per-minute", 0, "start at most `N` runs a minute"+usual("60"))
	f.StringVar(&o.maxSize, "max-size", "", "refuse bodies above this `SIZE`, at most 25M"+usual("1M"))
	f.StringVar(&o.sender.Preset, "sender", "", "expect the signature and delivery id of this `SERVICE`: "+strings.Join(webhook.Presets(), ", ")+"; \"\" = none")
	f.StringVar(&o.sender.Signature, "signature", "", "expect an HMAC-SHA256 of the body, in hex or base64, in this `HEADER`; \"\" = as --sender says")
	f.StringVar(&o.sender.ID, "id", "", "take the delivery id from this `PLACE`, header:NAME or body:FIELD.FIELD; \"\" = as --sender says")
}

// fields are those of the request, for the flags that were given.
func (o *webhooksPutOptions) fields() (fields map[string]any, err error) {
	headers := map[string]string{}
	for _, pair := range o.headers {
		if parameter, header, ok := strings.Cut(pair, "="); ok {
			headers[parameter] = header
		} else if pair != "" {
			return nil, clierr.WithHint(fmt.Errorf("--header %s does not say which parameter gets it", printable(pair)), "write it like --header event=X-GitHub-Event")
		}
	}
	fields = map[string]any{}
	o.flags.VisitAll(func(f *pflag.Flag) {
		switch {
		case !f.Changed:
		case f.Name == "body":
			fields["body"] = o.body
		case f.Name == "header":
			fields["headers"] = headers
		case f.Name == "wait":
			fields["wait"] = o.wait.Milliseconds()
		case f.Name == "per-minute":
			fields["perMinute"] = o.perMinute
		case f.Name == "sender":
			fields["sender"] = strings.ToLower(o.sender.Preset)
		case f.Name == "signature":
			fields["signature"] = o.sender.Signature
		case f.Name == "id":
			fields["deliveryId"] = o.sender.ID
		case f.Name == "max-size":
			fields["maxSize"], err = parseSize(o.maxSize)
		}
	})
	return fields, err
}

func (o *webhooksPutOptions) run(ctx context.Context, a *app, args []string) error {
	fields, err := o.fields()
	if err == nil && len(args) > 1 {
		fields["module"], fields["target"], err = a.resolveWorkflow(ctx, args[1])
	}
	if err == nil {
		err = o.addTo(a, fields)
	}
	switch {
	case err != nil:
		return err
	case o.add:
		return a.changeWebhook(ctx, "add", "Added", args[0], fields)
	case len(fields) == 0:
		return clierr.WithHint(errors.New("nothing is to be changed"), "'coflux help webhooks update' lists the flags")
	}
	return a.changeWebhook(ctx, "update", "Updated", args[0], fields)
}

// webhooksRenewOptions give a webhook another secret.
type webhooksRenewOptions struct{ secretOptions }

func (o *webhooksRenewOptions) run(ctx context.Context, a *app, args []string) error {
	fields := map[string]any{}
	if err := o.addTo(a, fields); err != nil {
		return err
	}
	return a.changeWebhook(ctx, "renew", "Renewed", args[0], fields)
}

// webhookChange returns a command that takes only the name of a webhook.
func webhookChange(how, did string) runFunc {
	return func(ctx context.Context, a *app, args []string) error {
		return a.changeWebhook(ctx, how, did, args[0], nil)
	}
}

func (a *app) changeWebhook(ctx context.Context, how, did, name string, fields map[string]any) error {
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	made, err := c.ChangeWebhook(ctx, how, workspace, name, fields)
	if err != nil {
		return err
	}
	address := c.Node() + made.Path
	whole := address + "?secret=" + strings.ReplaceAll(url.QueryEscape(made.Secret), "%3D", "=")
	switch {
	case a.json() && made.Secret == "":
		return a.printJSONValue(map[string]string{"name": name})
	case a.json():
		return a.printJSONValue(map[string]string{"name": name, "path": made.Path, "address": address, "secret": made.Secret, "addressWithSecret": whole})
	}
	if _, err := fmt.Fprintf(a.stdout, "%s webhook '%s'.\n", did, printable(name)); err != nil || made.Secret == "" {
		return err
	}
	if fields["secret"] != nil {
		_, err = fmt.Fprintf(a.stdout, "\n  Address  %s\n", address)
		return err
	}
	switch preset, _ := fields["sender"].(string); {
	case webhook.Sender{Preset: preset}.MakesSecret():
		_, err = fmt.Fprintf(a.stdout, "\n  Address  %s\n\nThis sender makes its own signing secret. Its requests are refused until you enter that:\n\n  coflux webhooks renew %s --secret-file -\n", address, printable(name))
	case preset != "":
		_, err = fmt.Fprintf(a.stdout, "\n  Address  %s\n  Secret   %s\n\nThe secret is not shown again. Give both to the sender.\n", address, made.Secret)
	default:
		_, err = fmt.Fprintf(a.stdout, "\n  Address  %s\n  Secret   %s\n\nThe secret is not shown again. Give both to GitHub or GitLab. Other senders can use this:\n\n  curl -X POST '%s'\n", address, made.Secret, whole)
	}
	return err
}

// listWebhooks lists the webhooks of the workspace.
func listWebhooks(ctx context.Context, a *app, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Webhooks(ctx, workspace)
	if err != nil {
		return err
	}
	return a.printList(doc.Raw, webhookRows(c, doc.Value, false), "No webhooks found. 'coflux help webhooks add' has examples.")
}

// inspectWebhook shows one webhook.
func inspectWebhook(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error {
	doc, err := c.Webhooks(ctx, workspace)
	if err != nil {
		return err
	}
	return a.printItem(args[0], doc.Raw, webhookRows(c, doc.Value, true), "")
}

// webhooksBelow adds the webhooks, if there are any, to the list of the triggers.
func (a *app) webhooksBelow(ctx context.Context, c *client.Client, workspace string) error {
	doc, err := c.Webhooks(ctx, workspace)
	if err != nil || len(doc.Value) == 0 {
		return err
	}
	fmt.Fprintln(a.stdout)
	return a.table(webhookRows(c, doc.Value, false))
}

// webhookRows are the rows of a table. All details are for a single webhook.
func webhookRows(c *client.Client, all []client.Webhook, details bool) [][]string {
	rows := [][]string{{"Webhook", "Workflow", "State", "Last call", "Path"}}
	if details {
		rows[0] = []string{"Webhook", "Workflow", "State", "Address", "Sender", "Arguments", "Answer", "Limits", "Secret", "Last accepted", "Last repeat", "Last refused"}
	}
	for _, h := range all {
		accepted, refused := webhookCalls(h)
		row := []string{h.Name, h.Module + "/" + h.Target, webhookState(h)}
		switch {
		case details:
			answer := "at once"
			if h.Wait > 0 {
				answer = "with the result, within " + human.FormatDuration(h.Wait)
			}
			limits := fmt.Sprintf("%s a minute, %s for a body", human.Count(h.PerMinute, "run"), human.FormatSize(float64(h.MaxSize)))
			row = append(row, c.Node()+h.Path, webhookSender(h), webhookArguments(h), answer, limits, "made "+human.FormatTime(h.RenewedAt)+byWhom(h.RenewedBy), accepted, webhookRepeat(h), refused)
		case h.RefusedAt != nil && (h.CalledAt == nil || *h.RefusedAt > *h.CalledAt):
			row = append(row, refused, h.Path)
		default:
			row = append(row, accepted, h.Path)
		}
		rows = append(rows, row)
	}
	return rows
}

func byWhom(name *string) string {
	if name == nil {
		return ""
	}
	return " by " + *name
}

func webhookState(h client.Webhook) string {
	switch {
	case h.PausedAt != nil:
		return "paused" + byWhom(h.PausedBy)
	case h.Trouble != nil:
		return *h.Trouble
	}
	return "active"
}

func webhookArguments(h client.Webhook) string {
	parts := []string{"the fields of the body"}
	if h.Body != nil {
		parts[0] = *h.Body + " is the body"
	}
	for _, parameter := range slices.Sorted(maps.Keys(h.Headers)) {
		parts = append(parts, parameter+" is the header "+h.Headers[parameter])
	}
	return strings.Join(parts, ", ")
}

func webhookSender(h client.Webhook) string {
	var parts []string
	if h.Sender != nil {
		parts = append(parts, *h.Sender)
	}
	if h.Signature != nil {
		parts = append(parts, "signature in "+*h.Signature)
	}
	if h.DeliveryID != nil {
		parts = append(parts, "delivery id in "+*h.DeliveryID)
	}
	return cmp.Or(strings.Join(parts, ", "), "any")
}

// webhookRepeat describes the latest redelivery, and the run of the first delivery.
func webhookRepeat(h client.Webhook) string {
	if h.RepeatedAt == nil || h.RepeatedRunID == nil {
		return "-"
	}
	text := human.FormatTime(*h.RepeatedAt) + " a repeat, no new run; first run " + *h.RepeatedRunID
	if h.RepeatedStatus != nil {
		text += ", " + *h.RepeatedStatus
	}
	return text
}

// webhookCalls says what came of the latest request that was accepted, and of the latest one that was not.
func webhookCalls(h client.Webhook) (accepted, refused string) {
	accepted, refused = "never", "never"
	if h.RefusedAt != nil && h.Refusal != nil {
		refused = human.FormatTime(*h.RefusedAt) + " refused: " + *h.Refusal
	}
	if h.CalledAt == nil || h.Outcome == nil {
		return accepted, refused
	}
	accepted = human.FormatTime(*h.CalledAt) + " "
	switch {
	case *h.Outcome == "repeated" && h.RepeatedAt != nil && *h.RepeatedAt == *h.CalledAt:
		accepted = webhookRepeat(h)
	case *h.Outcome == "repeated":
		accepted += "a repeat, no new run"
	case *h.Outcome == "pinged" || h.RunID == nil:
		accepted += "a ping, no run"
	case h.Status != nil:
		accepted += "run " + *h.RunID + ", " + *h.Status
	default:
		accepted += "run " + *h.RunID
	}
	return accepted, refused
}

func readWebhooks(ctx context.Context, _ *completer, from *client.Client, workspace string) (found []candidate) {
	doc, err := from.Webhooks(ctx, workspace)
	if err != nil {
		return nil
	}
	for _, h := range doc.Value {
		found = append(found, candidate{h.Name, h.Module + "/" + h.Target})
	}
	return found
}

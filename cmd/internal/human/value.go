package human

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/value/render"
)

// ValueJSON returns a recorded value as JSON, in the form that valuesHelp documents. It loads blobs
// as needed.
func ValueJSON(ctx context.Context, c *client.Client, v *client.Value) (string, error) {
	if v == nil {
		return "null", nil
	}
	r, data, err := NewRenderer(ctx, c, v)
	if err != nil {
		return "", err
	}
	if len(data) == 0 {
		return "null", nil
	}
	return r.Render(data)
}

// NewRenderer returns a renderer for a value, along with the value's encoded data.
func NewRenderer(ctx context.Context, c *client.Client, v *client.Value) (r *render.Renderer, data []byte, err error) {
	load := func(key string) ([]byte, error) {
		data, err := c.Blob(ctx, key)
		if err != nil && key != client.ExpiredKey {
			err = fmt.Errorf("failed to load blob %s: %w", key, err)
		}
		return data, err
	}
	data = v.Data
	if v.Type == "blob" {
		data, err = load(v.Key)
	}
	return &render.Renderer{References: v.References, Load: load}, data, err
}

// OneLine collapses a multi-line JSON list or object into a single line.
func OneLine(text string) string {
	text = newlineAfterBracket.ReplaceAllString(text, "$1")
	text = newlineBeforeBracket.ReplaceAllString(text, "$1")
	return newlineAndIndent.ReplaceAllString(text, " ")
}

// In JSON, line breaks occur only between tokens.
var (
	newlineAfterBracket  = regexp.MustCompile(`([\[{])\n *`)
	newlineBeforeBracket = regexp.MustCompile(`\n *([\]}])`)
	newlineAndIndent     = regexp.MustCompile(`\n *`)
)

// ValueText formats a value for use in a message: a string without quotes, anything else as JSON
// on one line.
func ValueText(ctx context.Context, c *client.Client, v *client.Value) (string, error) {
	text, err := ValueJSON(ctx, c, v)
	var plain string
	if err == nil && json.Unmarshal([]byte(text), &plain) == nil && text != "null" {
		return plain, nil
	}
	return OneLine(text), err
}

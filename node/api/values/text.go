package values

import (
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/value/schema"
)

// ParseValue converts text to JSON as the CLI does for a parameter without a type.
func ParseValue(
	_ *base.Service,
	_ http.ResponseWriter,
	_ *http.Request,
	req *apitype.ParseValueRequest,
) (*apitype.ParsedValue, error) {
	text, err := schema.ParseArgument(req.Text, "", "")
	if err != nil {
		// The examples in the error are quoted for a shell.
		return nil, base.Invalid("text", "not_json", strings.ReplaceAll(err.Error(), "'", ""))
	}
	return &apitype.ParsedValue{JSON: text}, nil
}

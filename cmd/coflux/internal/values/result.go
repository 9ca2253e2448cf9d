package values

import (
	"encoding/json"
	"fmt"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// RefusePlaceholder returns an error if --value still has the placeholder of a suggested command.
func RefusePlaceholder(input string) error {
	if input != "VALUE" && input != "JSON" {
		return nil
	}
	return clierr.WithHint(fmt.Errorf("--value %s is a placeholder", input),
		fmt.Sprintf(`replace it with the result of the call, or with null. To pass this text, use '"%s"'`, input))
}

// ParseResult converts the --value that provides the result of a call to JSON. resultSchema may be nil.
func ParseResult(input string, resultSchema json.RawMessage) (string, error) {
	if err := RefusePlaceholder(input); err != nil {
		return "", err
	}
	if input == "null" { // any result may be null, also a string
		return input, nil
	}
	result, err := ParseArgument(input, client.Parameter{Schema: resultSchema})
	if err != nil {
		return "", fmt.Errorf("--value is not valid JSON: %w", err)
	}
	return result, nil
}

package values

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/node/value/schema"
)

// ParseArgument converts a value typed on the command line to JSON.
func ParseArgument(input string, p client.Parameter) (string, error) {
	if err := decode.RequireUTF8(input); err != nil {
		return "", err
	}
	if err := schema.CheckAgainstDefault(input, p.Annotation, p.Default); err != nil {
		return "", err
	}
	text, err := schema.ParseArgument(input, string(p.Schema), TypeAnnotation(p))
	if err != nil || !MayHaveWindowsPaths([]string{input}) || hasPurePath(TypeAnnotation(p)) {
		return text, err
	}
	return toPosixPaths(text, gjson.ParseBytes(p.Schema))
}

// PositionalArguments converts command-line arguments to JSON, in parameter order.
func PositionalArguments(args []string, parameters []client.Parameter) ([]string, error) {
	if err := CheckPositional(args, parameters); err != nil {
		return nil, err
	}
	values := make([]string, 0, len(args))
	for i, arg := range args {
		var parameter client.Parameter
		if i < len(parameters) {
			parameter = parameters[i]
		}
		text, err := ParseArgument(arg, parameter)
		if err != nil {
			return nil, invalidJSONError(fmt.Sprintf("argument %d", i+1), fmt.Sprintf("arguments.%d", i), arg, err)
		}
		values = append(values, text)
	}
	return values, nil
}

// CheckPositional refuses a positional argument of the form NAME=VALUE, where NAME is a parameter.
func CheckPositional(args []string, parameters []client.Parameter) error {
	for _, arg := range args {
		name, _, hasValue := strings.Cut(arg, "=")
		if hasValue && slices.ContainsFunc(parameters, func(p client.Parameter) bool { return p.Name == name }) {
			return clierr.WithHint(
				fmt.Errorf("%q names the parameter %s, but is given by position", arg, name),
				fmt.Sprintf("to pass an argument by name, use -a %s. To pass this text, quote it as JSON: %s",
					escape.ShellQuote(arg), escape.ShellQuote(Quoted(arg))),
			)
		}
	}
	return nil
}

// NamedArguments converts NAME=VALUE arguments to JSON, keyed by name.
func NamedArguments(args []string, parameters []client.Parameter) (map[string]string, error) {
	byName := map[string]client.Parameter{}
	for _, p := range parameters {
		byName[p.Name] = p
	}
	named, err := ParseNamedArguments(args)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(named)) {
		text, err := ParseArgument(named[name], byName[name])
		if err != nil {
			return nil, invalidJSONError("argument "+name, "namedArguments."+name, named[name], err)
		}
		named[name] = text
	}
	return named, nil
}

// ParseNamedArguments splits NAME=VALUE.
func ParseNamedArguments(args []string) (map[string]string, error) {
	named := map[string]string{}
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if _, duplicate := named[name]; !ok || name == "" || duplicate {
			return nil, fmt.Errorf("--arg %s: pass each argument once, as NAME=VALUE", arg)
		}
		named[name] = value
	}
	return named, nil
}

func TypeAnnotation(p client.Parameter) string {
	if p.Annotation == nil {
		return ""
	}
	return *p.Annotation
}

// invalidJSONError returns the error that the node would return for an argument that is not JSON.
func invalidJSONError(subject, field, input string, cause error) error {
	if errors.Is(cause, errDrive) { // the JSON is valid
		return fmt.Errorf("%s: %w", subject, cause)
	}
	details, err := json.Marshal(map[string]string{field: "not_json"})
	if err != nil {
		return err
	}
	return fmt.Errorf("failed to submit workflow: %w", &client.Error{Status: 400, Code: client.CodeBadRequest,
		Message: fmt.Sprintf("%s is not valid JSON: %s", subject, input), Details: details, Hint: cause.Error()})
}

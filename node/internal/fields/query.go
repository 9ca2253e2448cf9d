package fields

import (
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// DecodeQuery decodes query parameters into the struct that out points to. The json tags name the
// parameters and mark the optional ones. Fields are strings or integers. An integer has the tag
// range:"MIN,MAX", and may have default:"N"; the default is otherwise 0.
//
// It decodes all valid parameters, and returns an error for the first invalid one. The parameters
// named in checkFirst come first, and the others follow in the order of their fields.
func DecodeQuery(query url.Values, out any, checkFirst ...string) error {
	v := reflect.ValueOf(out).Elem()
	order, errs := slices.Clone(checkFirst), map[string]error{}
	for _, f := range typeFields(v.Type()) {
		var err error
		switch target := v.FieldByIndex(f.index).Addr().Interface().(type) {
		case *string:
			if *target = query.Get(f.name); f.required {
				_, err = RequiredParam(query, f.name)
			}
		case *int64:
			*target, err = intParam(query, f)
		default:
			panic(fmt.Sprintf("%s: parameter %s has type %T", v.Type(), f.name, target))
		}
		if err != nil {
			order, errs[f.name] = append(order, f.name), err
		}
	}
	for _, name := range order {
		if err := errs[name]; err != nil {
			return err
		}
	}
	return nil
}

// EncodeQuery is the inverse of [DecodeQuery], for a struct value. It omits an optional parameter
// that has its zero value, unless it has a default tag.
func EncodeQuery(params any) url.Values {
	v, query := reflect.ValueOf(params), url.Values{}
	for _, f := range typeFields(v.Type()) {
		if value := v.FieldByIndex(f.index); f.required || f.hasDefault || !value.IsZero() {
			query.Set(f.name, fmt.Sprint(value))
		}
	}
	return query
}

// RequiredParam returns a query parameter that must not be empty.
func RequiredParam(query url.Values, name string) (string, error) {
	value := query.Get(name)
	if value == "" {
		return "", invalidParam(name, "required", "is missing")
	}
	return value, nil
}

// intParam returns an integer query parameter, or its default if it is empty.
func intParam(query url.Values, f field) (int64, error) {
	value := query.Get(f.name)
	if value == "" {
		return f.fallback, nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < f.min || n > f.max {
		return 0, invalidParam(f.name, "invalid", fmt.Sprintf("must be an integer from %d to %d", f.min, f.max))
	}
	return n, nil
}

func invalidParam(name, code, problem string) error {
	return &apitype.Error{Code: apitype.CodeBadRequest, Message: "parameter " + name + " " + problem, Details: map[string]string{name: code}}
}

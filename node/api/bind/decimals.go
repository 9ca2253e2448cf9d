package bind

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// decimalTitle is the schema title that the Python package uses for a Decimal.
const decimalTitle = "a decimal number"

// quoteDecimals quotes the numbers that become a Decimal. Python reads other numbers as float,
// which guarantees only 15 digits.
func quoteDecimals(p apitype.Parameter, a Argument) (Argument, error) {
	var s schemaNode
	if a.raw == nil || !strings.Contains(string(p.Schema), decimalTitle) || json.Unmarshal(p.Schema, &s) != nil {
		return a, nil
	}
	d := decimalQuoter{in: json.NewDecoder(bytes.NewReader(a.raw)), text: a.raw}
	d.in.UseNumber()
	if err := d.value(s); err != nil {
		return a, err
	}
	return FromJSON(append(d.out, a.raw[d.copied:]...))
}

// parsesAsDecimal reports whether Python converts the number to a Decimal. In a union of types, a
// fractional number becomes a Decimal if it can be neither a float nor a string.
func (s schemaNode) parsesAsDecimal(number string) bool {
	isDecimal := func(alt schemaNode) bool { return alt.Title == decimalTitle }
	isNumberOrString := func(alt schemaNode) bool { return alt.Type == "number" || alt.Type == "string" }
	return isDecimal(s) || strings.ContainsAny(number, ".eE") && slices.ContainsFunc(s.AnyOf, isDecimal) && !slices.ContainsFunc(s.AnyOf, isNumberOrString)
}

// decimalQuoter copies JSON, and quotes the numbers that become a Decimal.
type decimalQuoter struct {
	in        *json.Decoder
	text, out []byte
	copied    int // bytes of text already copied to out
}

func (d *decimalQuoter) value(s schemaNode) error {
	token, err := d.in.Token()
	if err != nil {
		return err
	}
	s = s.withoutNull()
	switch token := token.(type) {
	case json.Number:
		if s.parsesAsDecimal(token.String()) {
			end := int(d.in.InputOffset())
			d.out = append(append(append(d.out, d.text[d.copied:end-len(token)]...), '"'), token...)
			d.out, d.copied = append(d.out, '"'), end
		}
	case json.Delim:
		for i := 0; d.in.More(); i++ {
			inner := s.item(i)
			if token == '{' {
				name, err := d.in.Token()
				if err != nil {
					return err
				}
				inner = s.field(name.(string))
			}
			if err := d.value(inner); err != nil {
				return err
			}
		}
		_, err = d.in.Token()
	}
	return err
}

package state

import (
	"slices"
	"strings"
)

// Signature lists the parameters of a function, as in "(ref,cents=,*rest,**options)", where "="
// marks a default. It is "" if they are unknown. Arguments are stored as one value for each
// parameter, so a signature gives them their names. pyexec/sdk/coflux/_parameters.py writes the same
// format.
type Signature string

// OpaqueSignature belongs to a function whose arguments do not correspond to its parameters, such
// as a Celery task. They are passed as they are stored.
const OpaqueSignature Signature = "(...)"

// stubPrefix begins the signature of a stub, which need not match that of its function.
const stubPrefix = "stub"

// Parameter is an element of a Signature.
type Parameter struct {
	Name string
	// Stars is "*" for *args, "**" for **kwargs, and otherwise "".
	Stars      string
	HasDefault bool
}

// Required reports whether a call must have an argument for p.
func (p Parameter) Required() bool { return !p.HasDefault && p.Stars == "" }

func (p Parameter) String() string {
	if p.HasDefault && p.Stars == "" {
		return p.Name + "="
	}
	return p.Stars + p.Name
}

// NewSignature returns the signature of a function with the given parameters.
func NewSignature(parameters []Parameter) Signature {
	texts := make([]string, len(parameters))
	for i, p := range parameters {
		texts[i] = p.String()
	}
	return Signature("(" + strings.Join(texts, ",") + ")")
}

// HasNames reports whether s is neither unknown nor opaque.
func (s Signature) HasNames() bool { return s != "" && s != OpaqueSignature }

// IsStub reports whether s was declared by a stub.
func (s Signature) IsStub() bool { return strings.HasPrefix(string(s), stubPrefix) }

// Parameters returns the parameters in order, or nil unless s has names.
func (s Signature) Parameters() (parameters []Parameter) {
	list := strings.Trim(strings.TrimPrefix(string(s), stubPrefix), "()")
	if !s.HasNames() || list == "" {
		return nil
	}
	for text := range strings.SplitSeq(list, ",") {
		text, hasDefault := strings.CutSuffix(text, "=")
		name := strings.TrimLeft(text, "*")
		parameters = append(parameters, Parameter{Name: name, Stars: text[:len(text)-len(name)], HasDefault: hasDefault})
	}
	return parameters
}

// Names returns the names of the parameters in order.
func (s Signature) Names() (names []string) {
	for _, p := range s.Parameters() {
		names = append(names, p.Name)
	}
	return names
}

// With returns s with another parameter at its end.
func (s Signature) With(p Parameter) Signature {
	extended := NewSignature(append(s.Parameters(), p))
	if s.IsStub() {
		return stubPrefix + extended
	}
	return extended
}

// Positions returns, for each parameter of s, the position of the parameter of other that receives
// its argument, or -1 if there is none. That is the parameter of the same name. The entries of *args
// and **kwargs do not depend on those names, and a stub may have other names than its function.
// pyexec/sdk/coflux/_signatures/_binding.py applies the same rule, and testdata/signatures.json has
// the cases that both must pass.
func (s Signature) Positions(other Signature) []int {
	from, to, oldNames, newNames := s.Parameters(), other.Parameters(), s.Names(), other.Names()
	positions := make([]int, len(from))
	for i, p := range from {
		positions[i] = slices.Index(newNames, p.Name)
		if positions[i] >= 0 {
			continue
		}
		takesPlace := func(q Parameter) bool { return q.Stars == p.Stars && !slices.Contains(oldNames, q.Name) }
		if s.IsStub() && i < len(to) && !slices.Contains(oldNames, to[i].Name) {
			positions[i] = i
		} else if p.Stars != "" {
			positions[i] = slices.IndexFunc(to, takesPlace)
		}
	}
	return positions
}

// TakesOneArgument reports whether the function can be called with exactly one argument.
func (s Signature) TakesOneArgument() bool {
	parameters := s.Parameters()
	return len(parameters) > 0 && !slices.ContainsFunc(parameters[1:], Parameter.Required)
}

package state

import (
	"cmp"
	"encoding/json"
	"iter"
	"strings"
)

// SentCode is code that a client has sent with a call. Unlike deployed code, no node has imported
// it or declared its targets.
type SentCode struct {
	// ID is the Code of the step's executions: see SentCodeID.
	ID string `codec:"i"`
	// Program holds the code, in a form that only the Python package reads.
	Program Value `codec:"p"`
	// Digest identifies the behavior of the code. Calls share results only if it is equal.
	Digest string `codec:"d"`
	// CacheDigest, if set, is like Digest, but omits the file names and line numbers of the code.
	// Only caches use it.
	CacheDigest string `codec:"c,omitempty"`
	// ProcessGroup identifies the calls that may share a process.
	ProcessGroup string `codec:"g,omitempty"`
}

// Runtime is what sent code needs on a node.
type Runtime struct {
	// Python is the release of the interpreter, such as 3.12.
	Python string
	// Code is the deployed code whose packages are used, or "" for the node's own.
	Code string
}

// Declaration holds the options of a sent target that a session would otherwise declare.
type Declaration struct {
	Secrets   string          `json:"secrets,omitempty"`
	Limits    []DeclaredLimit `json:"limits,omitempty"`
	Resources Amounts         `json:"resources,omitempty"`
	// Process holds the options of its processes. Only agents read it.
	Process json.RawMessage `json:"process,omitempty"`
}

// sentPrefix starts the ID of sent code. The name of a deployment cannot contain a colon.
const sentPrefix = "sent:"

// SentCodeID returns the code ID of a sent target. The ID contains everything that placement
// needs, so calls with the same requirements share a class, and no row has to outlive them.
func SentCodeID(r Runtime, d Declaration) string {
	encoded, _ := json.Marshal(d) // an invalid Process leaves an ID that SentDeclaration rejects
	return sentPrefix + r.Python + ":" + r.Code + ":" + string(encoded)
}

// IsSent reports whether a code ID belongs to sent code.
func IsSent(code string) bool { return strings.HasPrefix(code, sentPrefix) }

// SentRuntime returns the runtime in the ID of sent code.
func SentRuntime(code string) Runtime {
	r, _ := splitSentCode(code)
	return r
}

// SentDeclaration returns the declaration in the ID of sent code. It returns false for other IDs.
func SentDeclaration(code string) (d Declaration, ok bool) {
	_, encoded := splitSentCode(code)
	if encoded == "" || encoded == "{}" { // the usual cases, without an allocation
		return Declaration{}, encoded != ""
	}
	parsed := new(Declaration)
	err := json.Unmarshal([]byte(encoded), parsed)
	return *parsed, err == nil
}

func splitSentCode(code string) (r Runtime, declaration string) {
	rest, ok := strings.CutPrefix(code, sentPrefix)
	if !ok {
		return Runtime{}, ""
	}
	r.Python, rest, _ = strings.Cut(rest, ":")
	r.Code, declaration, _ = strings.Cut(rest, ":")
	return r, declaration
}

// DeployedCode returns the ID of the deployed code that a code ID needs, or "" if it needs none.
func DeployedCode(code string) string {
	if IsSent(code) {
		return SentRuntime(code).Code
	}
	return code
}

// SentCodeOffer returns the target that a session declares in order to run the sent code of a
// Python release. It has no module or name.
func SentCodeOffer(python string) DeclaredTarget {
	return DeclaredTarget{Code: SentCodeID(Runtime{Python: python}, Declaration{})}
}

// PackagesOffer returns the target that a session declares for deployed code without modules, so
// that it gets the sent code that needs those packages. It has no module or name.
func PackagesOffer(code string) DeclaredTarget { return DeclaredTarget{Code: code} }

// SentPython returns the Python release whose sent code the session runs, or "" if it runs none.
func (s *Session) SentPython() string {
	for i := range s.Targets {
		if IsSent(s.Targets[i].Code) {
			return SentRuntime(s.Targets[i].Code).Python
		}
	}
	return ""
}

// hasRuntime reports whether the session can run sent code that needs r.
func (s *Session) hasRuntime(r Runtime) bool {
	own := s.SentPython()
	if r.Code == "" || own == "" {
		return own == r.Python
	}
	for i := range s.Targets {
		if t := &s.Targets[i]; t.Code == r.Code {
			return cmp.Or(t.Python, own) == r.Python
		}
	}
	return false
}

// sentKey returns the key of an execution in the index of unfinished executions of sent code.
func (e *Execution) sentKey() (string, bool) {
	if e.Result != nil || !IsSent(e.Code) {
		return "", false
	}
	return e.Class().targetPrefix() + e.key(), true
}

// SentClasses walks the untagged classes of the unfinished executions of sent code. It costs one
// seek per class.
func (v *View) SentClasses() iter.Seq[Class] {
	return func(yield func(Class) bool) {
		for position, found := "", true; found; {
			found = false
			for e := range walk[*Execution](v, TableExecutions, "sent", "", position) {
				c := e.Class().Untagged()
				position, found = c.PositionAfter(""), yield(c)
				break
			}
		}
	}
}

// HasSentCode reports whether a workspace has an unfinished execution of sent code.
func (v *View) HasSentCode(workspace string) bool {
	return firstRow[*Execution](v, TableExecutions, "sent", join(workspace)) != nil
}

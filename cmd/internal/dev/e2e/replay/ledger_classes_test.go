//go:build e2e

package replay

import (
	"fmt"
	"strings"
)

// classKinds are the first lines of the classes in changedClasses, with %s for the name.
var classKinds = []string{
	"@dataclass\nclass %s:",
	"@dataclass(slots=True)\nclass %s:",
	"@dataclass(frozen=True, slots=True)\nclass %s:",
	"class %s(NamedTuple):",
}

// fieldEdits add, reorder and remove fields.
var fieldEdits = []string{
	"net: int; tax: int<|; discount: int = 0>",
	"<net: int; tax: int|tax: int; net: int>",
	"<|discount: int = 0; >net: int = 0; tax: int = 0",
	"<note: str = 'old'; |>net: int = 0; tax: int = 0",
}

// changedClasses passes the objects that one task returns to another, and edits their classes.
func (s scope) changedClasses() {
	s.topLevel("from dataclasses import dataclass\nfrom typing import NamedTuple  # <old|new>")
	var objects []string
	for i, edit := range s.rand.Perm(len(classKinds)) {
		name := fmt.Sprint("Price", i)
		s.topLevel(fmt.Sprintf(classKinds[i], name) + "\n    " + fieldEdits[edit])
		objects = append(objects, name+"(net=100, tax=19)")
	}
	s.topLevel("@task\ndef quote():\n    return [" + strings.Join(objects, ", ") + "]")
	s.emit("prices = %s", s.awaited("quote()"))
	s.editedCall(`@task
def pay(ledger, name, prices):
    assert all((price.net, price.tax) == (100, 19) for price in prices), prices
    return perform(ledger, name)`, `pay(ledger, "c", prices)`)
}

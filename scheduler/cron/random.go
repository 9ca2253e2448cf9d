package cron

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"strings"
)

// ResolveRandom replaces each `a~b` in an expression with a number from a to b, chosen
// deterministically from seed. Entries that it cannot parse are left unchanged.
func ResolveRandom(expression, seed string) string {
	parts := strings.Fields(strings.ToLower(expression))
	if len(parts) != len(fields) || !strings.Contains(expression, "~") {
		return expression
	}
	for i := range parts {
		entries := strings.Split(parts[i], ",")
		for j := range entries {
			entries[j] = fields[i].resolveRandom(entries[j], seed+" "+strconv.Itoa(i)+" "+strconv.Itoa(j))
		}
		parts[i] = strings.Join(entries, ",")
	}
	return strings.Join(parts, " ")
}

func (f *field) resolveRandom(entry, seed string) string {
	first, second, random := strings.Cut(entry, "~")
	if !random {
		return entry
	}
	from, to, ok := f.min, f.max, true
	if first != "" {
		from, ok = f.value(first)
	}
	if second != "" && ok {
		to, ok = f.value(second)
	}
	if !ok || from > to {
		return entry
	}
	sum := sha256.Sum256([]byte(seed))
	return strconv.Itoa(from + int(binary.BigEndian.Uint32(sum[:])%uint32(to-from+1)))
}

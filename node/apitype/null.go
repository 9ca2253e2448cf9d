package apitype

// OrNil returns a pointer to s, or nil if s is empty.
func OrNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// OrEmpty returns list, or an empty list instead of nil, which JSON would encode as null.
func OrEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// NormalizeTags returns a copy of t in which neither the map nor any of its lists is nil.
func NormalizeTags(t map[string][]string) map[string][]string {
	doc := map[string][]string{}
	for name, values := range t {
		doc[name] = OrEmpty(values)
	}
	return doc
}

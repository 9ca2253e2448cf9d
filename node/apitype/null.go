package apitype

// OrNil is a text for a field of a document that is null if there is none.
func OrNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

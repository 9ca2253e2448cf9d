package api

const (
	CORSHeaders = corsHeaders
	CORSMethods = corsMethods
)

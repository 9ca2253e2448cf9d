package state

const (
	ForgetPageSize = forgetPageSize
	MaxSecretBytes = maxSecretBytes
	OnceSampleSize = onceSampleSize
)

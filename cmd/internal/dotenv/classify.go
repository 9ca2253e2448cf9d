package dotenv

import (
	"regexp"

	"github.com/coflux-mesh/coflux/node/secret/mask"
)

// MinSecretLength is the length of the shortest secret that nodes accept.
const MinSecretLength = 8

var (
	passwordName = regexp.MustCompile(`(?i)((^|_)(PASS|PWD|PW|SECRET|TOKEN|(SECRET|API|ACCESS|PRIVATE)_?KEY)|` +
		`PASSWORD|PASSWD|PASSPHRASE)$`)
	credentialValue = regexp.MustCompile(`(?i)PRIVATE KEY-----|\b(bearer|basic) [\w.=+/~-]*[\d._=-][\w.=+/~-]{4,}$|` +
		`^([sr]k[-_](live|test|proj|ant)|gh[pos]|github_pat|glpat|xox[abp]|whsec|cfl[xj])[-_]\S{8,}`)
	switchValue = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|none|[01]?)$`)
)

// IsLikelySecret reports whether a variable is rarely anything but a credential.
func IsLikelySecret(name, value string) bool {
	if switchValue.MatchString(value) {
		return false
	}
	return passwordName.MatchString(name) || credentialValue.MatchString(value) || len(mask.Credentials(value)) > 0
}

var (
	// shortCredentialName matches the names of credentials that can be too short for a secret.
	shortCredentialName    = regexp.MustCompile(`(?i)(PASS|PWD|(^|_)PIN|PASSWORD_?\d+)$`)
	possibleCredentialName = regexp.MustCompile(`(?i)(KEY|PASS|PASSWORD|SECRET|TOKEN|CREDENTIAL|` +
		`SALT|DSN|WEBHOOK)S?\d*(_|$)|(^|_)(PAT|JWT|AUTH|AUTHORIZATION|COOKIE|LICENSE|LOGIN)(_?\d+|_HEADERS?)?$`)
	possibleCredentialValue = regexp.MustCompile(`(?i)PRIVATE KEY|(password|pwd|key|secret|token|signature|sig)=|` +
		`\b(bearer|basic|token) \S{8,}$`)
)

// MayBeSecret reports whether a variable is a credential or could be one.
func MayBeSecret(name, value string) bool {
	if IsLikelySecret(name, value) || (shortCredentialName.MatchString(name) && !switchValue.MatchString(value)) {
		return true
	}
	if len(value) < MinSecretLength {
		return false
	}
	return possibleCredentialName.MatchString(name) || possibleCredentialValue.MatchString(value) ||
		mask.LooksGenerated(value)
}

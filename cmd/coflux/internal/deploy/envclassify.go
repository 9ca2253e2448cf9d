package deploy

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// These patterns match more than looksSecret, because the user has not chosen to publish the value.
var (
	passwordName     = regexp.MustCompile(`(?i)(PASS|PASSWORD|PASSWD|PASSPHRASE|PWD|(^|_)PW)$`)
	credentialName   = regexp.MustCompile(`(?i)(KEY|PASS|PASSWORD|SECRET|TOKEN|CREDENTIALS|SALT|DSN|WEBHOOK)(_|$)`)
	credentialInText = regexp.MustCompile(`(?i)PRIVATE KEY|(password|pwd|key|secret|token|signature|sig)=|^\w+/[^@/\s]+@`)
)

func mayBeSecret(name, value string) bool {
	return looksSecret.MatchString(name+"="+value) || value != "" && passwordName.MatchString(name) ||
		len(value) >= minSecretLength && (credentialName.MatchString(name) || credentialInText.MatchString(value))
}

// These patterns only cause warnings, because scripts rely on the choice of mayBeSecret.
var (
	clearCredentialName    = regexp.MustCompile(`(?i)((^|_)(PASS|PWD|PW|SALT)|PASSWORD|PASSWD|PASSPHRASE)$`)
	possibleCredentialName = regexp.MustCompile(`(?i)(^|_)(\w*(KEY|SECRET|TOKEN|PASSWORD|CREDENTIAL)S?|PAT|PIN|JWT|AUTH|AUTHORIZATION|COOKIE|LICENSE)(_?\d+|_HEADERS?)?$`)
	authorizationValue     = regexp.MustCompile(`(?i)\b(bearer|basic|token) \S{8,}$|^([sr]k[-_](live|test|proj|ant)|gh[pos]|github_pat|glpat|xox[abp]|whsec)[-_]\S{8,}|"(password|secret|token|api_?key)" *:`)
	switchValue            = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|none|\d{0,3})$`)
	countName              = regexp.MustCompile(`(?i)(^|_)(MAX|MIN|NUM)_`)
	longWord               = regexp.MustCompile(`[A-Za-z0-9]{16,}`)
	digitInWord            = regexp.MustCompile(`[0-9][A-Za-z]+[0-9]`)
)

// looksRandom reports whether a part of a value looks generated.
func looksRandom(value string) bool {
	return slices.ContainsFunc(longWord.FindAllString(value, -1), digitInWord.MatchString)
}

// isDoubtful reports whether mayBeSecret may well be wrong about a variable.
func isDoubtful(name, value string) bool {
	if looksRandom(value) || authorizationValue.MatchString(value) {
		return !mayBeSecret(name, value)
	}
	if mayBeSecret(name, value) {
		return !looksSecret.MatchString(name+"="+value) && !clearCredentialName.MatchString(name) && !credentialInText.MatchString(value)
	}
	return possibleCredentialName.MatchString(name) && !countName.MatchString(name) && !switchValue.MatchString(value)
}

// classificationWarnings names the doubtful cases among values that mayBeSecret has classified.
func classificationWarnings(values map[string]string, imported bool) (warnings []string) {
	doubtful := map[bool][]string{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if isSecret := mayBeSecret(name, values[name]); isDoubtful(name, values[name]) {
			doubtful[isSecret] = append(doubtful[isSecret], name)
		}
	}
	for _, c := range []struct {
		names                  []string
		problem, flag, command string
	}{
		{doubtful[true], "these secrets may be ordinary settings: %s. Code must declare a secret, and its text becomes *** in results and logs", "variable", "secrets"},
		{doubtful[false], "these variables may be credentials: %s. Everyone who can read the workspace can read a variable", "secret", "env"},
	} {
		if len(c.names) == 0 {
			continue
		}
		remedy := fmt.Sprintf("add to this and later imports: --%s %s", c.flag, strings.Join(c.names, ","))
		if imported {
			remedy = fmt.Sprintf("run 'coflux %s delete NAME' for each, and %s", c.command, remedy)
		}
		warnings = append(warnings, fmt.Sprintf(c.problem, strings.Join(c.names, ", "))+". To change that, "+remedy)
	}
	return warnings
}

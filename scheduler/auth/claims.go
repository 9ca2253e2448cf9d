package auth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// claimLookup returns the values of a user's claim, and whether the claim is present. A dot in the
// name selects a claim inside another.
type claimLookup = func(name string) (values []string, present bool)

// grantClaims returns the names of the claims that a grant depends on.
func grantClaims(g state.Grant) (names []string) {
	if g.Claim != "" {
		names = append(names, g.Claim)
	}
	for _, pattern := range g.Workspaces {
		if claim, ok := parseClaimPattern(pattern); ok {
			names = append(names, claim)
		}
	}
	return names
}

// issuerClaims returns the sorted names of the claims that an issuer's grants depend on.
func issuerClaims(i *state.Issuer) (names []string) {
	for _, g := range i.Grants {
		names = append(names, grantClaims(g)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// UsesGroups reports whether one of an issuer's grants depends on the user's groups. Providers let
// their administrators rename that claim, for example to user_groups.
func UsesGroups(i *state.Issuer) bool {
	return slices.ContainsFunc(issuerClaims(i), func(name string) bool {
		return strings.Contains(strings.ToLower(name), "group")
	})
}

// isWithheld reports whether the provider says that the user has a claim, but has not sent it. See
// OpenID Connect Core 1.0, section 5.6.2. Entra ID also uses "hasgroups" for that.
func isWithheld(name string, claims claimLookup) bool {
	if _, present := claims(name); present {
		return false
	}
	outer, _, _ := strings.Cut(name, ".")
	_, isListed := claims("_claim_names." + name)
	_, isOuterListed := claims("_claim_names." + outer)
	hasGroups, _ := claims("hasgroups")
	return isListed || isOuterListed || (name == "groups" && slices.Contains(hasGroups, "true"))
}

func withheldClaimError(p core.Principal, i *state.Issuer, claim string) error {
	const format = "the permissions of %s depend on the claim %s, which %s has withheld"
	e := core.Refuse(core.CodeForbidden, format, p, claim, i.URL)
	e.Hint = "configure the provider to put the claim in its tokens. Entra ID withholds more than 200 groups: " +
		"let it send only the groups that are assigned to the application, or use its app roles in the grants"
	return e
}

// describeClaims returns the end of a message with the user's values of the claims that the grants
// depend on, or "" if there are no such claims.
func describeClaims(i *state.Issuer, claims claimLookup) string {
	var parts []string
	for _, name := range issuerClaims(i) {
		if values, _ := claims(name); len(values) > 0 {
			parts = append(parts, fmt.Sprintf("%s=%q", name, values))
		} else {
			parts = append(parts, "no "+name)
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return ": no grant matches a user with " + strings.Join(parts, " and ")
}

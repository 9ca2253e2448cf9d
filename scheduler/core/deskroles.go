package core

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
)

// Desk roles encode their scope in the role name.
const (
	// RoleDesk is the permission that desk requests need. The role desk:office,sales allows desk
	// requests for workflows that are shared with one of those groups.
	RoleDesk = "desk"
	// RoleLink is the prefix of the role link:MODULE/NAME, which allows desk requests for one
	// workflow.
	RoleLink = "link"
)

var DeskRolePattern = regexp.MustCompile(`^(desk:[\w.-]{1,50}(,[\w.-]{1,50}){0,19}|link:[\w.]{1,200}/[\w-]{1,200})$`)

// RolePermissions returns the permissions of a role, or nil if the role does not exist.
func RolePermissions(role string) []string {
	if permissions := Roles[role]; permissions != nil || !DeskRolePattern.MatchString(role) {
		return permissions
	}
	return []string{RoleDesk}
}

// DeskOnly reports whether the principal may use the desk and nothing else.
func (p Principal) DeskOnly() bool { return p.Allows(RoleDesk) && !p.Allows(RoleRead) }

// IsLink reports whether the principal is the holder of a link. A link may have many holders.
func (p Principal) IsLink() bool { return strings.HasPrefix(p.Role, RoleLink+":") }

// MayStart reports whether the role allows starting a workflow at the desk. share lists the groups
// with which the workflow is shared.
func (p Principal) MayStart(module, target string, share []string) bool {
	if groups, ok := strings.CutPrefix(p.Role, RoleDesk+":"); ok {
		return slices.ContainsFunc(strings.Split(groups, ","), func(group string) bool { return slices.Contains(share, group) })
	}
	return p.Role == RoleLink+":"+module+"/"+target || p.Allows(RoleSubmit)
}

// MayViewLatest reports whether the role allows viewing the latest scheduled result of a workflow at the
// desk. share is as for MayStart, and must have an entry GROUP:latest.
func (p Principal) MayViewLatest(share []string) bool {
	groups, isDesk := strings.CutPrefix(p.Role, RoleDesk+":")
	return slices.ContainsFunc(share, func(entry string) bool {
		group, isLatest := strings.CutSuffix(entry, LatestSuffix)
		isMember := isDesk && slices.Contains(strings.Split(groups, ","), group)
		return isLatest && (isMember || p.Allows(RoleRead))
	})
}

// Owner returns an ID that is the same for all requests of one user, even across logins, and
// differs between the browsers in which a link was opened.
func (p Principal) Owner() string {
	sum := sha256.Sum256([]byte(p.Issuer + "\n" + p.Visitor + "\n" + p.Creator()))
	return hex.EncodeToString(sum[:16])
}

// LatestSuffix ends the entries of share= that let a group view the latest scheduled result.
const LatestSuffix = ":latest"

package scheduler

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The roles of the desk say in their names what they are for. An older node knows no such role, and so allows nothing. In a field of its own, it
// would overlook the restriction.
const (
	// RoleDesk is what the requests of the desk need. The role desk:office,sales allows them for the workflows that are shared with one of these groups.
	RoleDesk = "desk"
	// RoleLink begins the role link:MODULE/NAME, which allows them for one workflow.
	RoleLink = "link"
)

var (
	deskRole  = regexp.MustCompile(`^(desk:[\w.-]{1,50}(,[\w.-]{1,50}){0,19}|link:[\w.]{1,200}/[\w-]{1,200})$`)
	deskRoles = state.Format{Schema: 2, Release: "0.1.0", What: "a role of the desk"}
)

// allowed gives the needs that a role meets; none for a role that does not exist.
func allowed(role string) []string {
	if known := roles[role]; known != nil || !deskRole.MatchString(role) {
		return known
	}
	return []string{RoleDesk}
}

// noRole says what to write instead of a role that does not exist.
const noRole = "there is no role %q: use read, submit, worker, operate or admin, or desk:GROUP for the workflows with share=\"GROUP\""

// allowRole refuses a role of the desk while older nodes would not understand it.
func (d *decision) allowRole(role string) error {
	if !deskRole.MatchString(role) {
		return nil
	}
	return d.allow(deskRoles)
}

// DeskOnly tells whether the principal may use the desk and nothing else.
func (p Principal) DeskOnly() bool { return p.Allows(RoleDesk) && !p.Allows(RoleRead) }

// IsLink tells whether it is the holder of a link, of whom there may be many.
func (p Principal) IsLink() bool { return strings.HasPrefix(p.Role, RoleLink+":") }

// MayStart tells whether the role allows to start a workflow at the desk. share are the groups with which the workflow is shared.
func (p Principal) MayStart(module, target string, share []string) bool {
	if groups, ok := strings.CutPrefix(p.Role, RoleDesk+":"); ok {
		return slices.ContainsFunc(strings.Split(groups, ","), func(group string) bool { return slices.Contains(share, group) })
	}
	return p.Role == RoleLink+":"+module+"/"+target || p.Allows(RoleSubmit)
}

// Owner is the same for all requests of one person, also after another login, and differs between the browsers in which a link was opened.
func (p Principal) Owner() string {
	sum := sha256.Sum256([]byte(p.Issuer + "\n" + p.Visitor + "\n" + p.Creator()))
	return hex.EncodeToString(sum[:16])
}

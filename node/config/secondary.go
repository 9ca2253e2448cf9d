package config

import (
	"cmp"
	"errors"
	"fmt"
	"os/user"
	"slices"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

// secondaryUserSuffix turns the name of the first workspace's user into the default for the others. A package
// can then set up that user without editing the operator's configuration.
const secondaryUserSuffix = "-secondary"

// SecondaryUser returns the user that runs the secondary workspaces, or "" for the node's.
func (c Config) SecondaryUser() string {
	if c.SecondaryRunAs != "" || c.RunAs == "" {
		return c.SecondaryRunAs
	}
	if _, err := user.Lookup(c.RunAs + secondaryUserSuffix); err == nil {
		return c.RunAs + secondaryUserSuffix
	}
	return c.RunAs
}

// checkSecondaries returns an error if the settings of the secondary workspaces are invalid or unsafe.
func (c Config) checkSecondaries() error {
	for _, pattern := range c.SecondaryWorkspaces {
		if !auth.ValidPattern(pattern) {
			return fmt.Errorf("--workspace %q is neither a workspace name nor a pattern such as 'pr/*'", pattern)
		}
	}
	switch {
	case len(c.SecondaryWorkspaces) == 0:
		return nil
	case len(c.Adapter) > 0:
		return errors.New(
			"--adapter cannot be combined with several workspaces: those after the first run only deployed code",
		)
	case c.RunAs == "" && (c.Secured() || c.SecondaryRunAs != ""):
		return errors.New(
			"a node that requires tokens serves several workspaces only with --run-as, or the others could " +
				"read the secrets of the first: add --run-as USER --run-as OTHER_USER, or use the .deb or .rpm package",
		)
	case c.RunAs == "":
		return nil
	}
	first, firstErr := confine.FindUser(c.RunAs)
	other, err := confine.FindUser(c.SecondaryUser())
	switch {
	case cmp.Or(firstErr, err) != nil:
		return fmt.Errorf("--run-as: %w", cmp.Or(firstErr, err))
	case other.UID == first.UID && c.Secured():
		const format = "the workspaces after the first need another user than %s, or they could read the secrets of %s: " +
			"create one with 'useradd --system --create-home %s', or name one with a second --run-as"
		return fmt.Errorf(format, c.RunAs, c.Workspace, c.RunAs+secondaryUserSuffix)
	case other.UID != first.UID && (other.GID == first.GID || slices.Contains(other.Groups, first.GID)):
		const format = "user %s is in the primary group of user %s, so it could read the files of workspace %s: " +
			"give each user its own group"
		return fmt.Errorf(format, other.Name, first.Name, c.Workspace)
	}
	return nil
}

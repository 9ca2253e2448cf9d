package scheduler

import (
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// matchKey is the key under which later calls find a step: its MemoKey or Alias. Keys are stored,
// so their forms cannot change:
//
//	HASH            the result of argumentsKey
//	HASH#N          an alias, where N counts the equal calls before this one
//	KEY NODE        either of these, for a call that works on the files of a node
//	repaired HASH   the key that a repair gives to a step without one
type matchKey string

const repairedKeyPrefix = "repaired "

// String returns the stored form.
func (k matchKey) String() string { return string(k) }

func (k matchKey) onNode(node string) matchKey { return k + matchKey(" "+node) }

// numbered returns the alias of the call with this ordinal among those whose hash is k.
func (k matchKey) numbered(ordinal int) matchKey { return k + matchKey("#"+strconv.Itoa(ordinal)) }

// isAliasOf reports whether k is hash.numbered with any ordinal.
func (k matchKey) isAliasOf(hash matchKey) bool {
	return strings.HasPrefix(k.String(), hash.String()+"#")
}

// withHash returns k with one hash replaced by another.
func (k matchKey) withHash(from, to matchKey) matchKey {
	return matchKey(strings.Replace(k.String(), from.String(), to.String(), 1))
}

func (k matchKey) isRepaired() bool { return strings.HasPrefix(k.String(), repairedKeyPrefix) }

// dependsOnlyOnCall reports whether an equal call finds the key again, on any node.
func (k matchKey) dependsOnlyOnCall() bool { return !strings.Contains(k.String(), " ") }

// repairedKey returns the memo key for a repaired step that had none. Later attempts of its callers
// match the step by its original arguments.
func repairedKey(module, target string, arguments []state.Value) matchKey {
	return matchKey(repairedKeyPrefix + argumentsKey(module+":"+target, "", Params{All: true}, arguments))
}

// usesCallerFiles reports whether the call must be made again if its caller moves to another node.
func (r *SubmitStep) usesCallerFiles() bool { return r.SameNode && !r.Once }

// assignKeys sets the key and the alias of a call.
func (d *decision) assignKeys(c *stepCall) {
	run := d.Run(c.caller.Run)
	c.own, c.key = run.Durable && c.Memo == nil, d.memoKey(run, c.caller, c.SubmitStep)
	if c.item.failed() {
		c.key = c.item.key()
	}
	if c.key != "" && c.usesCallerFiles() {
		c.key = c.key.onNode(d.homeNode(c.caller))
	}
	if !c.item.failed() {
		c.key, c.alias = d.resolveAlias(run, c.caller, c.SubmitStep, c.key)
	}
}

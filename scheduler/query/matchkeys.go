package query

import (
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// MatchKey is the key under which later calls find a step: its MemoKey or Alias. Keys are stored,
// so their forms cannot change:
//
//	HASH            the result of argumentsKey
//	HASH#N          an alias, where N counts the equal calls before this one
//	KEY NODE        either of these, for a call that works on the files of a node
//	repaired HASH   the key that a repair gives to a step without one
type MatchKey string

const repairedKeyPrefix = "repaired "

// String returns the stored form.
func (k MatchKey) String() string { return string(k) }

func (k MatchKey) OnNode(node string) MatchKey { return k + MatchKey(" "+node) }

// Numbered returns the alias of the call with this ordinal among those whose hash is k.
func (k MatchKey) Numbered(ordinal int) MatchKey { return k + MatchKey("#"+strconv.Itoa(ordinal)) }

// IsAliasOf reports whether k is hash.numbered with any ordinal.
func (k MatchKey) IsAliasOf(hash MatchKey) bool {
	return strings.HasPrefix(k.String(), hash.String()+"#")
}

// WithHash returns k with one hash replaced by another.
func (k MatchKey) WithHash(from, to MatchKey) MatchKey {
	return MatchKey(strings.Replace(k.String(), from.String(), to.String(), 1))
}

func (k MatchKey) isRepaired() bool { return strings.HasPrefix(k.String(), repairedKeyPrefix) }

// DependsOnlyOnCall reports whether an equal call finds the key again, on any node.
func (k MatchKey) DependsOnlyOnCall() bool { return !strings.Contains(k.String(), " ") }

// RepairedKey returns the memo key for a repaired step that had none. Later attempts of its callers
// match the step by its original arguments.
func RepairedKey(module, target string, arguments []state.Value) MatchKey {
	return MatchKey(repairedKeyPrefix + ArgumentsKey(module+":"+target, "", Params{All: true}, arguments))
}

func WasRepaired(s *state.Step) bool { return MatchKey(s.MemoKey).isRepaired() }

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// bank is the module that is deployed instead of served by the nodes. A node that opens the sample
// therefore polls its triggers, whatever its --repo.
const bank = "bank"

const bankUnavailable = "ConnectionError: the bank's API is unavailable"

// bankCode is the source of the module, given its version and the pattern of the watched files.
const bankCode = `"""Payments and bank statements, version %d."""

from pathlib import Path

from coflux import State, finished, new_files, trigger, wait_for_event, workflow

last_statement = State("last_statement", default="")


@workflow(on=new_files(%q, expect="0 8 * * *"))
def import_statement(path: Path) -> str:
    last_statement.set(path.name)
    return "done"


@workflow(on=finished("bank.import_statement", result=False))
def match_payments() -> str:
    return "done"


@trigger(every="5m")
def new_chargebacks():
    raise ConnectionError("the bank's API is unavailable")


@workflow(on=new_chargebacks)
def dispute(order: int) -> str:
    return "done"


@workflow(durable=True)
def await_payment(order: int) -> str:
    wait_for_event(f"paid:{order}")
    return "done"
`

// statementsDir returns the directory that import_statement watches.
func (m *mesh) statementsDir() string { return filepath.Join(m.root, "statements") }

// bankTriggers returns the triggers that bankCode declares, by workflow.
func (m *mesh) bankTriggers() map[string]apitype.Source {
	return map[string]apitype.Source{
		"import_statement": {Kind: state.SourceFiles, What: []string{filepath.Join(m.statementsDir(), "*.xml")}, Every: 10_000, Rest: 10_000, Expect: "0 8 * * *"},
		"match_payments":   {Kind: state.SourceFinished, What: []string{"bank/import_statement"}, Bare: true},
		"dispute":          {Kind: state.SourceFunction, What: []string{"new_chargebacks"}, Every: 5 * minute, Timeout: minute},
	}
}

// deployBank deploys a version of the module, and makes the agents serve it.
func (m *mesh) deployBank(user *core.Principal, version int) error {
	project := filepath.Join(m.root, bank)
	for _, dir := range []string{project, m.statementsDir()} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	code := fmt.Appendf(nil, bankCode, version, m.bankTriggers()["import_statement"].What[0])
	if err := os.WriteFile(filepath.Join(project, "bank.py"), code, 0o644); err != nil {
		return err
	}
	packed, err := bundle.Pack(project, bundle.Options{Only: []string{"bank.py"}})
	if err != nil {
		return err
	}
	key, size, err := m.blobs.Put(m.ctx, bytes.NewReader(packed.Content))
	if err != nil {
		return err
	}
	manifest, err := m.manifest(bank)
	if err != nil {
		return err
	}
	if _, err := m.request(user, &deployments.Deploy{RequestID: m.id(), Workspace: m.workspace, Name: bank, Expects: version - 1, BlobKey: key, Size: size,
		Imports: []string{bank}, Modules: []core.ModuleManifest{manifest}, By: user.Label()}); err != nil {
		return err
	}
	deployedCode := m.store.View().Deployment(m.workspace, bank).Current().Code
	for s := range m.store.View().Sessions() {
		targets := slices.Clone(s.Targets)
		for _, w := range manifest.Workflows {
			t := state.DeclaredTarget{Module: bank, Name: w.Name, Type: state.TypeWorkflow, Code: deployedCode}
			targets = append(targets, t)
			m.agents[s.ID].serves[t.Class(m.workspace)] = true
		}
		if _, err := m.request(nil, &sessions.UpdateSession{Session: s.ID, Targets: targets}); err != nil {
			return err
		}
	}
	return nil
}

// simulateBank deploys the module twice, and schedules the polls of its triggers. The last
// statement is overdue, and the polls for chargebacks are failing.
func (m *mesh) simulateBank(users []core.Principal) error {
	if err := m.deployBank(&users[0], 1); err != nil {
		return err
	}
	m.at(m.end-6*24*hour, func() error { return m.deployBank(&users[3], 2) })
	for at := m.now - m.now%(24*hour) + 30*hour; at < m.end-26*hour; at += 24 * hour { // at 06:00 UTC
		m.at(at, func() error {
			name := time.UnixMilli(at).UTC().Format(time.DateOnly) + ".xml"
			path := filepath.Join(m.statementsDir(), name)
			return m.poll("bank/import_statement", quote(path), path)
		})
	}
	for _, daysAgo := range []int64{13, 8, 3} {
		m.at(m.end-daysAgo*24*hour, func() error {
			number := order.sample(m)
			return m.poll("bank/dispute", number, number)
		})
	}
	m.requestAt(m.end-40*minute, nil, &triggers.NotePollError{Workspace: m.workspace, Name: "bank/dispute", Trouble: bankUnavailable})
	for i, number := range []string{"95120", "95187"} {
		m.at(m.end-int64(3-i)*hour, func() error {
			return m.submit(&users[3], findFlow("await_payment"), state.Options{Durable: true}, number)
		})
	}
	return nil
}

// poll commits a poll that has found one event. The argument is JSON.
func (m *mesh) poll(trigger, argument, description string) error {
	v := m.store.View()
	for s := range v.SessionsByNode(m.node.NodeID) {
		_, err := m.request(nil, &triggers.NoteFound{Session: s.ID, Name: trigger, Look: m.id(), Version: v.Trigger(m.workspace, trigger).Version, Last: true,
			Found: []triggers.Found{{Argument: state.Value{Data: []byte(argument)}, What: description}}})
		return err
	}
	return fmt.Errorf("no session can poll %s", trigger)
}

// recordStatement sets the state that import_statement commits.
func (m *mesh) recordStatement(exec *execution) error {
	var path string
	if err := json.Unmarshal(m.store.View().Step(exec.id.StepID()).Arguments[0].Data, &path); err != nil {
		return err
	}
	exec.requests++
	_, err := m.request(nil, &variables.WriteVariable{Session: exec.agent.session, Execution: exec.id.String(), Number: exec.requests,
		Name: "last_statement", Value: state.Value{Data: []byte(quote(filepath.Base(path)))}})
	return err
}

// awaitPayment suspends an execution of await_payment until its event arrives. It uses the same
// call identifier as a real agent, so that a node can resume the run.
func (m *mesh) awaitPayment(exec *execution) error {
	key := "paid:" + string(m.store.View().Step(exec.id.StepID()).Arguments[0].Data)
	resp, err := m.request(nil, &calls.AwaitEvent{EventCall: calls.EventCall{Session: exec.agent.session, Execution: exec.id.String(), Number: 1, Key: key,
		Call: `wait "" "" 1`}})
	if err != nil {
		return err
	}
	return m.suspend(exec, resp.InputID)
}

package backlog_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// definitionWith returns a definition with parameters, whose names are separated by spaces. Those
// that end with ? have a default.
func definitionWith(names string) string {
	definition := `{"parameters":[{"name":"` + strings.ReplaceAll(names, " ", `"},{"name":"`) + `"}]}`
	return strings.ReplaceAll(definition, `?"`, `","default":"0"`)
}

// startForOldParameters submits a durable flow(1, cents=900), and then deploys other parameters.
func startForOldParameters(t *testing.T, stored state.Signature, parameters string) (r *backlogRig, id string) {
	r = newBacklogRig(t, definitionWith("ref cents?"))
	id = r.submit(func(s *core.SubmitRun) {
		s.Arguments, s.Durable, s.Signature = []state.Value{{Data: []byte("1")}, {Data: []byte("900")}}, true, stored
	})
	r.OK(r.deploy("fixed", definitionWith(parameters), 0))
	return r, id
}

func TestCommandsCheckStoredArguments(t *testing.T) {
	t.Parallel()
	const withoutNames = state.OpaqueSignature
	for _, tt := range []struct {
		stored              state.Signature
		parameters, problem string
	}{
		{"", "ref discount? cents?", ""},
		{"", "order amount?", "no longer has the parameter ref"},
		{"", "ref", "no longer has the parameter cents"},
		{"", "ref discount? amount?", "no longer has the parameter cents"},
		{"", "ref currency cents?", "requires the argument currency"},
		{withoutNames, "order amount?", ""},
		{withoutNames, "ref discount? cents?", "has the parameter cents in another position"},
	} {
		for _, command := range []string{"move", "rerun", "repair"} {
			r, id := startForOldParameters(t, tt.stored, tt.parameters)
			rerun := r.Rerun(r.Execution(id).ID().StepID().String())
			requests := map[string]core.Request{"move": &backlog.MoveRun{Workspace: r.w, Run: state.ExtractRunID(id)}, "rerun": rerun, "repair": r.Repair(id, "")}
			err := r.Step(requests[command])[0].Err
			isExpected := err != nil && err.Code == core.CodeArgumentsMismatch && strings.Contains(err.Message, tt.problem)
			if isExpected != (tt.problem != "") || err != nil && !isExpected {
				t.Errorf("%s for %+v: %v", command, tt, err)
			}
			if err != nil {
				rerun.SameVersion = true
				r.OK(rerun)
			}
		}
	}
}

func TestRepairSelectsArgumentsOfTheStep(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		parameters string
		argument   state.Argument
		want       string
	}{
		{"ref discount? cents?", state.Argument{Index: 1}, "(ref,cents=) 1 7"},
		{"ref discount? cents?", state.Argument{Index: -1, Name: "cents"}, "(ref,cents=) 1 7"},
		{"ref discount? cents?", state.Argument{Index: -1, Name: "discount"}, "(ref,cents=,discount=) 1 900 7"},
		{"ref discount? cents?", state.Argument{Index: 2}, "argument 3 is ambiguous"},
		{"ref discount? cents?", state.Argument{Index: -1, Name: "fee"}, "unknown parameter fee"},
		{"ref cents? note?", state.Argument{Index: 2}, "(ref,cents=,note=) 1 900 7"},
		{"ref amount?", state.Argument{Index: -1, Name: "amount"}, "no longer has the parameter cents"},
		{"currency ref cents?", state.Argument{Index: -1, Name: "currency"}, "(ref,cents=,currency) 1 900 7"},
		{"ref discount? amount?", state.Argument{Index: -1, Name: "amount"}, "no longer has the parameter cents"},
	} {
		r, id := startForOldParameters(t, "", tt.parameters)
		repair := r.Repair(id, "")
		tt.argument.Value.Data = []byte("7")
		repair.Arguments = []state.Argument{tt.argument}
		err := r.Step(repair)[0].Err
		step := r.Store.View().Step(r.Execution(id).ID().StepID())
		got := string(step.Signature)
		for _, a := range step.Arguments {
			got += " " + string(a.Data)
		}
		if err != nil {
			got = err.Message
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

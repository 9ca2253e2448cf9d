package scheduler_test

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// wireShape describes the encoding of a type. It does not expand the types of consensus/state, whose
// own tests pin them.
func wireShape(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return wireShape(t.Elem())
	case reflect.Slice:
		return "[]" + wireShape(t.Elem())
	case reflect.Map:
		return "map[" + wireShape(t.Key()) + "]" + wireShape(t.Elem())
	case reflect.Struct:
	default:
		return t.Kind().String()
	}
	if t.PkgPath() == reflect.TypeFor[state.Value]().PkgPath() {
		return t.String()
	}
	var fields []string
	for _, f := range reflect.VisibleFields(t) {
		if !f.Anonymous {
			name, _, _ := strings.Cut(f.Tag.Get("codec"), ",")
			fields = append(fields, fmt.Sprintf("%s=%s:%s", name, f.Name, wireShape(f.Type)))
		}
	}
	slices.Sort(fields)
	return "{" + strings.Join(fields, " ") + "}"
}

// Nodes of the previous release read and write these names, so a line may only gain fields.
func TestResponsesKeepTheirWireNames(t *testing.T) {
	t.Parallel()
	const golden = "testdata/responses.golden"
	var got strings.Builder
	for _, k := range scheduler.Kinds {
		decide, _ := reflect.TypeOf(k.NewRequest()).MethodByName("Decide")
		fmt.Fprintln(&got, k.Name, wireShape(decide.Type.Out(0)))
	}
	if *update {
		if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("the responses have changed. If they have only gained fields or requests, use -update:\n%s", diff)
	}
}

// transcode encodes a value as a node does, and decodes it as a T.
func transcode[T any](t *testing.T, value any) (decoded T) {
	t.Helper()
	var data []byte
	if err := codec.NewEncoderBytes(&data, wire.FrameHandle).Encode(value); err != nil {
		t.Fatal(err)
	}
	if err := codec.NewDecoderBytes(data, wire.FrameHandle).Decode(&decoded); err != nil {
		t.Fatal(err)
	}
	return decoded
}

// unionReply and unionResponse are the types with which version 0.7.0 encodes every reply, reduced to
// some of their fields.
type unionReply struct {
	Response unionResponse `codec:"a"`
	Err      *core.Error   `codec:"e,omitempty"`
	Index    uint64        `codec:"i"`
}

type unionResponse struct {
	RunID       string     `codec:"r,omitempty"`
	ExecutionID string     `codec:"e,omitempty"`
	WorkspaceID string     `codec:"w,omitempty"`
	New         bool       `codec:"nw,omitempty"`
	Runs        *unionRuns `codec:"ru,omitempty"`
}

type unionRuns struct {
	Replies []unionReply `codec:"r"`
}

// checkReply checks that response and union are decoded as each other, also after a relay.
func checkReply[R any](t *testing.T, response R, union unionResponse) {
	t.Helper()
	old := unionReply{Response: union, Index: 7}
	local := core.Reply{Response: core.NewResponse(response), Index: 7}
	received := transcode[core.Reply](t, old)
	relayed := transcode[core.Reply](t, received)
	ids := core.IDs{RunID: union.RunID, ExecutionID: union.ExecutionID, WorkspaceID: union.WorkspaceID}
	for name, reply := range map[string]core.Reply{"local": local, "received": received, "relayed": relayed} {
		if diff := cmp.Diff(core.ReplyOf[R]{Response: response}, reply.As[R]()); diff != "" {
			t.Errorf("the %s %T: %s", name, response, diff)
		}
		if diff := cmp.Diff(old, transcode[unionReply](t, reply)); diff != "" {
			t.Errorf("the %s %T, as version 0.7.0 decodes it: %s", name, response, diff)
		}
		if got := reply.Response.IDs(); got != ids {
			t.Errorf("the %s %T names %+v, want %+v", name, response, got, ids)
		}
	}
}

func TestRepliesAreExchangedWithThePreviousRelease(t *testing.T) {
	t.Parallel()
	root := core.ExecutionResponse{RunID: "R", ExecutionID: "R:1:1"}
	unionRoot := unionResponse{RunID: "R", ExecutionID: "R:1:1"}
	refusal := core.Refuse(core.CodeBadRequest, "no")
	checkReply(t, core.NoResponse{}, unionResponse{})
	checkReply(t, core.WorkspaceResponse{WorkspaceID: "W"}, unionResponse{WorkspaceID: "W"})
	checkReply(t, calls.StepResponse{ExecutionID: "R:2:1", New: true}, unionResponse{ExecutionID: "R:2:1", New: true})
	checkReply(t, schedules.Response{ExecutionResponse: root}, unionRoot)
	replies := []core.ReplyOf[core.ExecutionResponse]{{Response: root}, {Err: refusal}}
	unionReplies := []unionReply{{Response: unionRoot}, {Err: refusal}}
	checkReply(t, runs.SubmitResponse{Runs: &runs.RunReplies{Replies: replies}},
		unionResponse{Runs: &unionRuns{Replies: unionReplies}})

	if diff := cmp.Diff(unionReply{Err: refusal}, transcode[unionReply](t, core.Reply{Err: refusal})); diff != "" {
		t.Errorf("a refusal, as version 0.7.0 decodes it: %s", diff)
	}
	got := transcode[core.Reply](t, unionReply{Err: refusal}).As[calls.StepResponse]()
	if diff := cmp.Diff(core.ReplyOf[calls.StepResponse]{Err: refusal}, got); diff != "" {
		t.Errorf("a refusal from version 0.7.0: %s", diff)
	}
}

func TestInvalidResponseBecomesAnError(t *testing.T) {
	t.Parallel()
	reply := transcode[core.Reply](t, map[string]any{"a": map[string]any{"nw": "yes"}})
	if err := reply.As[calls.StepResponse]().Err; err == nil || err.Code != core.CodeInternal {
		t.Errorf("got %v, want an internal error", err)
	}
}

func TestValueThatIsNoRequestIsRefused(t *testing.T) {
	t.Parallel()
	rig.New(t).Refused(core.CodeInternal, &struct{ Workspace string }{})
}

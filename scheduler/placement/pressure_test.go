package placement_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func setPressure(r *rig.Rig, session string, running, pressureSlots int) {
	soft := r.Soft.Sessions[session]
	soft.Running, soft.PressureSlots = running, pressureSlots
	r.Soft.Sessions[session] = soft
}

func TestPlacementUnderPressure(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Session("S2", 8)
	r.Occupy("S2", 8, 0)
	setPressure(r, "S1", 1, 1)
	first, second := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID
	r.WantPlacedOn(first, "")

	shielded := rig.Call("S1", root, 3)
	shielded.Cleanup = true
	cleanup := r.OK(shielded).ExecutionID
	r.WantPlacedOn(cleanup, "S1")
	r.WantPlacedOn(r.OK(rig.Call("S1", cleanup, 1)).ExecutionID, "S1")

	setPressure(r, "S1", 0, 1)
	r.Step()
	r.WantPlacedOn(first, "S1")
	r.WantPlacedOn(second, "")

	setPressure(r, "S1", 1, 1)
	r.Occupy("S2", 7, 0)
	r.Step()
	r.WantPlacedOn(second, "S2")
}

func TestRetryStaysOnTheDiskThatItFilled(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: flowAndTask})
	call := rig.Call("S1", root, 1)
	call.Retries = rig.LimitedRetries(5)
	id := r.OK(call).ExecutionID
	declaredSession(r, "S2", 8)

	occupySlots(r, "S1", 8)
	stopped := rig.ProcessDied("S1", id)
	stopped.Result.Reason = state.ReasonFilledDisk.Text()
	r.OK(stopped)
	r.WantPlacedOn(rig.Next(id, 1), "")
	r.CheckWaitReason(rig.Next(id, 1), "free on S1, the only node that retries it")
	r.WantPlacedOn(r.OK(rig.Call("S1", root, 2)).ExecutionID, "S2")

	occupySlots(r, "S1", 0)
	r.Step()
	r.WantPlacedOn(rig.Next(id, 1), "S1")
	r.OK(rig.Failure(rig.Next(id, 1), "no space left on device"))
	r.WantPlacedOn(rig.Next(id, 2), "S1")

	r.OK(&sessions.LoseSession{Session: "S1"})
	r.Drain()
	r.WantPlacedOn(rig.Next(id, 3), "S2")
}

//go:build e2e

package cli

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const sharedLimits = `
import asyncio
from coflux import Prompt, task, workflow

LIMIT = {"db:{name}": 1}

@task(concurrency=LIMIT, retries=3)
async def write(name): return name
@task
def through(name): return write(name)

@workflow(concurrency=LIMIT)
def plain(name): return through(name)
@workflow(concurrency=LIMIT, durable=True)
def durable(name): return write(name)
@workflow(concurrency=LIMIT, durable=True)
async def gathered(name): return await asyncio.gather(write(name), through.submit("other"))
@workflow(concurrency=LIMIT)
def mapped(name): return write.map([name] * 3)
@workflow(concurrency=LIMIT)
def polled(name): return write.submit(name).poll(6, "later")

@workflow(durable=True)
def contract():
    legal, finance = Prompt("Legal?", bool).submit(), Prompt("Finance?", bool).submit()
    return legal.result() and finance.result()
`

func TestCallerAndTaskOnOneLimit(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("shared.py", sharedLimits)
	n := m.Add("--repo", "shared")
	m.Ready()
	polled := e2e.SubmitNoWait(n, "shared/polled", "polled")
	runs := map[string]string{}
	for _, name := range []string{"plain", "durable", "gathered", "mapped"} {
		runs[name] = e2e.SubmitNoWait(n, "shared/"+name, name)
	}
	for name, run := range runs {
		n.AwaitFailure(run, "write can never start: it needs the concurrency limit 'db:"+name+"'")
	}
	n.ExpectResult(polled, `"later"`)
	n.AwaitOutput(`● 2:1 shared/write`, "runs", "inspect", polled)

	n.ExpectCLI("", "concurrency", "set", "db:durable", "2")
	n.ExpectCLI("", "runs", "rerun", runs["durable"])
}

func TestSubmittedQuestionsAreOpenTogether(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("shared.py", sharedLimits)
	n := m.Add("--repo", "shared")
	m.Ready()
	run := e2e.SubmitNoWait(n, "shared/contract")
	n.AwaitOutput(run+"/i2", "inputs", "list")
	n.ExpectCLI("", "inputs", "respond", run+"/i2", "true")
	n.ExpectCLI("", "inputs", "respond", run+"/i1", "true")
	n.ExpectResult(run, "true")
}

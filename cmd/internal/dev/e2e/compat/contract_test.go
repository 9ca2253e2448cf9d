//go:build e2e

package compat

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/contract"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestContract plays the scenario once against this build, and compares the outcome, the routes and
// the Python names with the recordings of the previous release. See package contract.
func TestContract(t *testing.T) {
	t.Parallel()
	current := programs{bin: e2e.Bin, source: e2e.Source()}
	s := startScenario(t, current)
	check := func(part string, observed contract.Transcript) {
		if err := contract.Check(os.DirFS(current.source), part, observed.Lookup); err != nil {
			t.Error(err)
		}
	}
	check("python", pythonSurface(t, current))
	check("routes", s.routeSurface())
	check("scenario", s.play())
}

// play runs all steps. Those of later formats come last, so they cannot affect what the earlier steps
// observe.
func (s *scenario) play() contract.Transcript {
	s.playResults()
	s.playListings()
	s.playControl()
	s.playHTTPRequests()
	s.playBlockingCommands()
	s.playInvalidCommands()
	s.playFormat2()
	s.playFormat3()
	s.playFormat4()
	s.playFormat5()
	s.playFormat6()
	s.playFormat7()
	s.playFormat8()
	s.playFormat9()
	s.playOutage()
	return s.transcript()
}

// playResults covers runs that succeed and fail.
func (s *scenario) playResults() {
	s.recordStdout(`coflux submit shop/order 3 '"Joe"'`)
	s.nameLatestRun("good")
	s.recordStdout("coflux submit shop/fail")
	s.nameLatestRun("failed")
	s.recordStdout("coflux runs result {good}", "coflux runs result {good}:2")
	s.pollUntil("GET /logs?run={good}", "ordered")
	s.run(
		"coflux runs result {good} -o json",
		"coflux runs result {failed}",
		"coflux runs result {failed} -o json",
		"coflux runs inspect {good}",
		"coflux runs inspect {good} -o json",
		"coflux runs inspect {failed}",
		"coflux runs inspect {failed} --no-wait -o json",
		"coflux logs {good}",
		"coflux logs {good} -o json",
	)
	st := s.run("coflux runs inspect {good} --no-wait")
	st.properties["prints JSON"] = strconv.FormatBool(strings.HasPrefix(st.stdout, "{"))
	s.nameID("keyed", "runId", s.run("coflux submit shop/order 1 --no-wait --idempotency-key k -o json"))
	s.awaitNamedRun("keyed")
	s.recordStdout("coflux submit shop/order 2 --no-wait --idempotency-key k", "coflux runs result {keyed}")
	s.run("coflux workflow.run shop report -o json")
	s.nameLatestRun("report")
	s.nameID("asset", "assetId", s.run("coflux runs result {report} -o json"))
	s.run("coflux assets inspect {asset} -o json")
	st = s.run("coflux assets download {asset} --to files")
	text, _ := os.ReadFile(filepath.Join(s.Dir, "files", "report.txt"))
	st.properties["files/report.txt"] = strconv.Quote(string(text))
	s.ids["blob"] = fmt.Sprintf("%x", sha256.Sum256([]byte("four pages")))
	s.recordStdout("coflux blobs put files/report.txt", "coflux blobs get {blob}")
	s.request("HEAD /blobs/{blob}")
}

// playListings covers the commands that show the state of the mesh.
func (s *scenario) playListings() {
	s.recordColumns("coflux runs list")
	s.recordColumns("coflux workspaces list")
	s.run(
		"coflux runs list --limit 3 -o json",
		"coflux workspaces list -o json",
		"coflux manifests inspect -o json",
		"coflux nodes -o json",
		"coflux history -o json",
		"coflux version -o json",
		"coflux backup save backup.tar",
		"coflux backup inspect backup.tar",
	)
}

// playControl covers prompts, cancellation, reruns and workspaces, and the Python calls inside a
// run.
func (s *scenario) playControl() {
	s.nameID("asking", "runId", s.run("coflux submit shop/ask --no-wait -o json"))
	s.pollUntil("GET /topics/workspaces/{workspace}/inputs", "{asking}/i1")
	s.run(
		"coflux inputs list -o json",
		"coflux inputs inspect {asking}/i1 -o json",
		`coflux inputs respond {asking}/i1 '"yes"'`,
		`coflux inputs respond {asking}/i1 '"no"'`,
	)
	s.awaitNamedRun("asking")
	s.recordStdout("coflux runs result {asking}")

	s.nameID("queued", "runId", s.run("coflux submit shop/unplaced --no-wait -o json"))
	s.run("coflux queue -o json", "coflux runs cancel {queued}", "coflux runs result {queued}", "coflux runs result {queued} -o json", "coflux runs inspect {queued}")
	s.run("coflux runs rerun {failed}:1", "coflux runs rerun {keyed}:1 --no-wait -o json")
	s.awaitNamedRun("keyed")
	s.run("coflux workspaces create trial --base default")
	s.ids["trial"] = s.pollUntil("GET /topics/workspaces", `"(\w+)":\{[^{}]*"name":"trial"`)
	s.run("coflux -w trial workspaces pause", "coflux -w trial workspaces resume", "coflux -w trial workspaces archive")

	s.run("coflux submit shop/calls")
	s.nameLatestRun("calls")
	s.recordValues("coflux runs result {calls}")
}

// playHTTPRequests covers direct use of the HTTP API, without the CLI.
func (s *scenario) playHTTPRequests() {
	const submit = `POST /api/submit_workflow {"workspaceId":"{workspace}","module":"shop",`
	s.nameID("posted", "runId", s.request(submit+`"target":"order","arguments":[["json","2"]]}`))
	s.request(
		"GET /api/await_run?workspaceId={workspace}&runId={posted}&timeoutMs=60000",
		"GET /api/runs?workspaceId={workspace}&limit=1",
		"GET /topics/workspaces",
		"GET /api/discover",
		"GET /healthz",
		"GET /readyz",
	)
	s.nameID("optioned", "runId", s.request(submit+`"target":"order","arguments":[["json","1"]],"delay":3600000,"memo":true,"requires":{"gpu":["a"]},"retries":{"limit":2}}`))
	s.request(
		"GET /topics/workspaces/{workspace}/runs/{optioned}",
		"GET /api/await_run?workspaceId={workspace}&runId={optioned}&timeoutMs=0",
		`POST /api/cancel_execution {"workspaceId":"{workspace}","executionId":"{optioned}:1:1"}`,
		submit+`"target":"nothing","arguments":[]}`,
		submit+`"target":7}`,
		submit+`"target":"order","arguments":[["json","1"]],"delay":"soon"}`,
		"POST /api/submit_workflow {",
		"GET /api/submit_workflow",
		"GET /api/runs",
		"GET /api/runs?workspaceId={workspace}&limit=many",
		"GET /api/nothing",
		"GET /topics/workspaces/{workspace}/runs/R222222",
	)
}

// playBlockingCommands covers which commands wait for a run to finish.
func (s *scenario) playBlockingCommands() {
	s.recordBlocking(`coflux submit shop/gated "{gate}"`)
	s.recordBlocking(`coflux submit shop/gated "{gate}" -o json`)
	s.recordBlocking(`coflux submit shop/gated "{gate}" --no-wait`)
	s.recordBlocking("coflux runs inspect {running}")
	s.recordBlocking("coflux runs inspect {running} -o json")
	s.recordBlocking("coflux runs inspect {running} --no-wait")
	s.recordBlocking("coflux runs result {running}")
	s.recordBlocking("coflux runs result {running} -o json")
	s.recordBlocking("coflux logs {running}")
}

// playInvalidCommands covers the exit statuses of commands that cannot succeed.
func (s *scenario) playInvalidCommands() {
	s.run(
		"coflux nothing",
		"coflux runs list --nothing",
		"coflux submit",
		"coflux submit shop/nothing",
		"coflux submit shop/order 1 2 3",
		"coflux runs result R222222 -o json",
		"coflux -w nothing runs list",
		"coflux assets download {asset} --to files/report.txt",
		"coflux-node --nothing",
	)
}

// playFormat2 covers the features added in 4ed3e10.
func (s *scenario) playFormat2() {
	s.must(os.WriteFile(filepath.Join(s.Dir, "secret"), []byte("postgres://db"), 0o600))
	s.run("coflux secrets set DB_URL --file secret", "coflux secrets list -o json", "coflux deploy second --name extras")
	s.recordValues("coflux submit --result extras/calls")
	s.recordStdout("coflux submit --result extras/numbers", "coflux submit --result shop/order --arg count=2 --arg who=Ann", "coflux submit --result shop/fail")
	s.recordValues("python3 program.py 2")
	s.recordBlocking(`coflux submit --result shop/gated {gate}`)
	s.recordBlocking(`python3 -c 'import coflux; coflux.Client().run("{running}").result()'`)
	s.run(
		"coflux runs list --status failed --workflow shop/fail --limit 1 -o json",
		"coflux concurrency set db 5",
		"coflux concurrency list -o json",
		"coflux schedules create nightly shop/order 1 --cron '0 2 * * *' --timezone Europe/Berlin --paused",
		"coflux schedules inspect nightly -o json",
		"coflux schedules create wrong shop/order 1 --cron '0 25 * * *'",
		"coflux schedules run nightly",
	)
	s.recordColumns("coflux runs list --limit 1")
	s.run("coflux schedules delete nightly")
	s.nameID("reader", "token", s.run("coflux tokens create --name reader --role read -o json"))
	s.ids["token"] = s.pollUntil("GET /topics/tokens", `^\{"(\w+)"`)
	s.run("COFLUX_TOKEN={reader} coflux submit shop/order 1", "coflux tokens list -o json", "coflux why {good}")
	s.request(`POST /api/await_runs {"workspaceId":"{workspace}","runIds":["{good}","{failed}"],"timeoutMs":0}`)
}

// playFormat3 covers the features added in 9a33083f.
func (s *scenario) playFormat3() {
	s.must(os.WriteFile(filepath.Join(s.Dir, "sales.csv"), []byte("region,amount\nnorth,2\n"), 0o600))
	s.run("coflux deploy third --name office")
	s.recordStdout("coflux submit --result count sales.csv --label team=core")
	s.recordValues("python3 program.py 3")
	s.recordBlocking("coflux runs inspect {running} --wait")
	s.run("coflux runs inspect {failed} --wait", "coflux runs", "coflux costs", "coflux runs list --label team=core -o json", "coflux submit office/share")
	s.nameLatestRun("broken")
	s.run("coflux runs repair {broken} --arg 2=2 --note halved")
	s.recordStdout("coflux runs result {broken}")
	s.run(
		"coflux calendars set shop --weekend fri,sat --free 2090-01-02=Closed",
		"coflux calendars inspect shop 2090 -o json",
		"coflux schedules create daily shop/order 1 --cron '0 6 * * *' --calendar shop --paused",
		"coflux schedules list -o json",
		"coflux calendars delete shop",
		"coflux triggers poll polled",
		"coflux triggers pause polled",
		"coflux triggers inspect follower -o json",
		"coflux triggers forget polled",
		"coflux nodes drain n1",
		"coflux nodes back n1",
	)

	hook := s.run("coflux webhooks add orders shop/order --wait 1m -o json")
	s.nameID("hook", "path", hook)
	s.nameID("secret", "secret", hook)
	for range 2 {
		s.record("POST {hook} with its secret and a key", s.send("POST {hook}", `{"count":3}`, "Authorization", "Bearer "+s.ids["secret"], "Idempotency-Key", "1")).exact = true
	}
	s.nameLatestRun("hooked")
	s.request(`POST {hook} {"count":3}`)
	s.record("POST {hook} with an unknown field", s.send("POST {hook}", `{"color":"red"}`, "Authorization", "Bearer "+s.ids["secret"]))

	s.nameID("desk", "runId", s.request(`POST /api/desk/start {"workspaceId":"{workspace}","module":"office","target":"greet","values":{"name":"Ann"}}`))
	s.awaitNamedRun("desk")
	s.request("GET /api/desk/run?runId={desk}")
}

// playFormat4 covers the features added in 71f8ef24.
func (s *scenario) playFormat4() {
	s.run("coflux deploy fourth --name billing", "coflux state get invoices", "coflux state set invoices 41")
	s.recordStdout("coflux submit --result billing/invoice", "coflux state get invoices")
	s.recordColumns("coflux state list")
	s.run("coflux state list -o json", "coflux state get invoices -o json", "coflux state history invoices -o json")

	s.nameID("paying", "runId", s.run("coflux submit billing/pay 7 --no-wait -o json"))
	s.pollUntil("GET /topics/workspaces/{workspace}/events", "paid:7")
	s.run(
		"coflux state set invoices 0", // the run holds the lock
		"coflux events list paid:7",
		`coflux events send paid:7 '{"amount": 5}' --idempotency-key k -o json`,
		`coflux events send paid:7 '{"amount": 6}' --idempotency-key k -o json`,
	)
	s.awaitNamedRun("paying")
	s.recordStdout("coflux runs result {paying}")
	s.nameID("event", "eventId", s.run("coflux events send paid:8 early -o json"))
	s.run("coflux events list -o json", "coflux events delete {event}", "coflux events delete {event}")
	s.request(`POST /api/send_event {"workspace":"default","key":"paid:9","value":{"amount":9}}`)
	s.recordStdout("coflux submit --result billing/pay 9")

	hook := s.run("coflux webhooks add paid --event paid:{order} -o json")
	s.nameID("event hook", "path", hook)
	s.nameID("event secret", "secret", hook)
	for _, body := range []string{`{"order":10,"amount":1}`, `{"amount":1}`} {
		s.record("POST {event hook} "+body, s.send("POST "+s.ids["event hook"], body, "Authorization", "Bearer "+s.ids["event secret"]))
	}
	s.recordValues("python3 program.py 4")

	s.run("coflux submit billing/refund")
	s.nameLatestRun("refund")
	s.run(
		"coflux runs observations {refund} -o json",
		"coflux runs rerun {refund} --keep-failures",
		"coflux state delete invoices",
		"coflux state delete invoices",
		"coflux triggers resume polled",
		"coflux triggers poll polled",
	)

	s.run("coflux deploy unfixed --name sales", "coflux submit sales/sell")
	s.nameLatestRun("sale")
	s.run("coflux deploy fixed --name sales", "coflux runs rerun {sale}")
}

// playFormat5 covers the features added in e7d9da17.
func (s *scenario) playFormat5() {
	s.run("coflux deploy fifth --name ledger")
	s.recordValues("coflux submit --result ledger/call")
	s.recordStdout("coflux submit --result ledger/count 3")
	s.recordValues("python3 program.py 5")
	s.run("coflux submit ledger/rate --refresh", "coflux submit ledger/rate --refresh-task quote")
	s.run("coflux events send stale:1 1", "coflux events send stale:2 2", "coflux events delete --key stale:1 -o json")
	s.request(`POST /api/delete_events {"workspaceId":"{workspace}","key":"stale:","prefix":true}`, "GET /api/value_formats")
	s.playChangedCode()
	s.playVariables()
	s.playBackfills()
	s.playCleanup()
	s.playRetention()
}

// playChangedCode continues the strict run that playFormat4 has stopped on changed code.
func (s *scenario) playChangedCode() {
	s.run("coflux runs check {sale}", "coflux runs check {sale} -o json")
	s.request(
		`POST /api/check_run {"workspaceId":"{workspace}","runId":"{sale}"}`,
		"GET /topics/workspaces/{workspace}/runs/{sale}/steps/1/source",
	)
	s.run("coflux runs rerun {sale} --accept-changes")
}

// playVariables covers environment variables, and moving a run to the current ones.
func (s *scenario) playVariables() {
	s.nameID("booking", "runId", s.run("coflux submit ledger/book hall --no-wait -o json"))
	s.pollUntil("GET /topics/workspaces/{workspace}/events", "booked:hall")
	s.run("coflux env get REGION", "coflux env set REGION north", "coflux env set PATH /bin", "coflux env list -o json")
	s.recordStdout("coflux env get REGION", "coflux submit --result ledger/region")
	s.recordColumns("coflux env list")
	s.request(
		`POST /api/change_env {"workspaceId":"{workspace}","set":{"TIER":"gold"},"delete":["REGION"]}`,
		"GET /topics/workspaces/{workspace}/env",
	)
	s.run("coflux env delete TIER", "coflux runs check {booking} -o json", "coflux runs move {booking}")
	s.request(`POST /api/move_run {"workspaceId":"{workspace}","runId":"{good}"}`)
	s.run("coflux events send booked:hall 1")
	s.awaitNamedRun("booking")
	s.recordStdout("coflux runs result {booking}")
}

// playBackfills covers the backfill of a schedule.
func (s *scenario) playBackfills() {
	const backfill = "coflux schedules backfill close --from 2026-03-01 --to "
	s.run(
		"coflux schedules create close ledger/day --cron '0 2 * * *' --timezone Europe/Berlin --paused",
		backfill+"2026-03-02 --dry-run -o json",
		backfill+"2026-03-02 --name march",
	)
	s.nameLatestRun("backfilled")
	s.recordStdout("coflux runs result {backfilled}")
	s.request(
		"GET /api/schedule_runs?workspaceId={workspace}&name=march",
		`POST /api/backfill_schedule {"workspaceId":"{workspace}","name":"close","from":"2026-03-01","to":"2026-03-03","skipSucceeded":true,"dryRun":true}`,
	)
	s.run(
		backfill+"2026-03-03", // it would repeat two times, and cannot ask
		backfill+"2026-03-03 --skip-succeeded",
		backfill+"2026-02-01",
	)
}

// playCleanup cancels one run with its clean-up, and one without.
func (s *scenario) playCleanup() {
	for _, tt := range []struct{ room, flag string }{{"attic", ""}, {"cellar", " --force"}} {
		s.nameID(tt.room, "runId", s.run("coflux submit ledger/book "+tt.room+" --no-wait -o json"))
		s.pollUntil("GET /topics/workspaces/{workspace}/events", "booked:"+tt.room)
		s.run("coflux runs cancel {" + tt.room + "}" + tt.flag)
		s.awaitNamedRun(tt.room)
		s.run("coflux runs result {" + tt.room + "}")
		s.request(`POST /api/delete_events {"workspaceId":"{workspace}","key":"released:` + tt.room + `"}`).exact = true
	}
}

// playRetention covers the limits on disk space, and deleting runs.
func (s *scenario) playRetention() {
	s.run(
		"coflux history set --keep-disk 50G --dry-run",
		"coflux history set --keep-disk 50G",
		"coflux history set --keep-values 7d --workflow shop/report",
		"coflux history set --keep-values soon",
		"coflux history prune",
	)
	s.request(
		`POST /api/preview_history {"keepDisk":107374182400}`,
		"POST /api/release_uploads {}",
		`POST /api/delete_runs {"workspaceId":"{workspace}","runIds":["{posted}"],"dryRun":true}`,
	)
	s.record("GET /api/disk_usage", &step{status: s.send("GET /api/disk_usage", "").status}) // its lists depend on timing
	s.run("coflux runs delete {posted} --dry-run", "coflux runs delete {posted} --yes -o json", "coflux runs result {posted}")
}

// playFormat6 covers the features added in f4ae0209.
func (s *scenario) playFormat6() {
	s.run("coflux deploy sixth --name payments")
	s.playOnceKeys()
	s.playScheduleSettings()
	s.playPools()
	s.recordStdout("coflux submit --result payments/throttled")
	s.run(
		"coflux alerts create ops --on failed,task-failed --remind 1h --to workflow:payments/digest",
		"coflux alerts create eager --remind 1s --to workflow:payments/digest",
		"coflux alerts mute ops 2h",
		"coflux alerts list -o json",
		"coflux alerts unmute ops",
		"coflux alerts mute nothing 2h",
	)
	s.request(`POST /api/revoke_tasks {"workspaceId":"{workspace}","taskIds":["unsent"]}`)

	s.must(os.WriteFile(filepath.Join(s.Dir, "settings"), []byte("COLOR=red\nDB_PASSWORD=an-example\nDEBUG=1\n"), 0o600))
	s.run("coflux env import settings --dry-run -o json", "coflux env import settings --skip DEBUG")
	s.recordStdout("coflux env get COLOR", "coflux env get DB_PASSWORD", "coflux env get DEBUG")
}

// playOnceKeys covers the keys of once=.
func (s *scenario) playOnceKeys() {
	s.recordStdout("coflux submit --result payments/settle a 5", "coflux submit --result payments/settle a 6")
	s.recordColumns("coflux once list")
	s.run(
		"coflux once list charge: --status succeeded -o json",
		"coflux once inspect charge:a -o json",
		"coflux once forget charge:a",
		"coflux once inspect charge:a -o json",
	)
	s.recordStdout("coflux submit --result payments/settle a 6")
	s.request(
		"GET /api/once_keys?workspaceId={workspace}&limit=1",
		`POST /api/forget_once {"workspaceId":"{workspace}","key":"charge:a"}`,
	)
}

// playScheduleSettings covers lists of schedules, and setting a schedule.
func (s *scenario) playScheduleSettings() {
	for _, region := range []string{"us", "us", "asia"} {
		s.run("coflux schedules set weekly payments/digest --arg region=" + region + " --cron @weekly --paused -o json")
	}
	s.run("coflux schedules inspect payments/digest:eu -o json", "coflux schedules delete payments/digest:eu")
	s.recordValues("python3 program.py 6")
}

// playPools covers the commands that manage a pool, and the requests of its launcher.
func (s *scenario) playPools() {
	const sync = `POST /api/sync_pool {"workspaceId":"{workspace}","name":"farm","launcherId":"L","launcherName":"login",` +
		`"spec":{"driver":"process","accepts":{"farm":["true"]},"concurrency":1,"maxWorkers":1,"maxPending":1,"timeLimitMs":3600000,"idleTimeoutMs":60000},`
	s.request(sync + `"sequence":1,"listed":true}`)
	s.recordColumns("coflux pools")
	s.run(
		"coflux pools -o json",
		"coflux pools disable farm",
		"coflux pools inspect farm -o json",
		"coflux pools enable farm",
		"coflux pools launches farm -o json",
		"coflux pools logs farm-1",
		"coflux pools check nothing.toml",
		"coflux pools remove farm", // it has a launcher
	)
	s.request(sync + `"sequence":2,"release":true}`)
	s.run("coflux pools remove farm", "coflux pools inspect farm")
}

// playFormat7 covers the features added in f643f01f.
func (s *scenario) playFormat7() {
	s.run("coflux deploy seventh --name orders")
	s.playFailures()
	s.playGenerations()
	s.playOnceMaintenance()
	s.playBacklog()
	s.recordValues("python3 program.py 7")
	s.recordStdout("coflux runs result {good} --unmask")
	s.run("coflux audit --no-runs --limit 1")
	s.request(
		`POST /api/unmask_result {"workspaceId":"{workspace}","executionId":"{good}"}`,
		`POST /api/inspect_celery {"workspaceId":"{workspace}","subject":"queued","queues":["celery"]}`,
		`POST /api/purge_celery_queue {"workspaceId":"{workspace}","queue":"celery"}`,
		`POST /api/compare_automation {"workspaceId":"{workspace}"}`,
		`POST /api/release_blobs {"claims":["0123456789abcdef"]}`,
	)
}

// playFailures covers listing, dismissing and retrying failed runs.
func (s *scenario) playFailures() {
	for _, order := range []string{"first", "second", "third"} {
		s.nameID(order, "runId", s.run("coflux submit orders/ship "+order+" --no-wait -o json"))
		s.awaitNamedRun(order)
	}
	s.nameID("group", "id", s.run("coflux failures --workflow orders/ship -o json"))
	s.recordColumns("coflux failures --workflow orders/ship")
	s.run(
		"coflux failures dismiss {first}",
		"coflux runs list --failure {group} -o json",
		"coflux failures retry {group}", // it cannot ask
	)
	s.recordValues("coflux failures retry {group} --yes -o json")
	s.awaitNamedRun("second")
	s.awaitNamedRun("third")
	s.request(`POST /api/change_runs {"workspaceId":"{workspace}","action":"dismiss","filter":{"failure":"{group}"}}`)
	s.recordValues("coflux failures dismiss --workflow orders/ship --yes -o json")
	s.request("GET /api/failures?workspaceId={workspace}&workflow=orders/ship")
	flow := s.send("GET /api/flow?workspaceId={workspace}&period=day", "")
	s.record("GET /api/flow", &step{status: flow.status}) // its lists depend on timing
}

// playGenerations covers the ways to end a generation of a once= key. A run returns its generation.
func (s *scenario) playGenerations() {
	const collect = "coflux submit --result orders/collect a"
	s.recordStdout(collect+" expired", collect+" valid true", collect, collect+" other")
	s.run("coflux once forget --undone capture:a", "coflux once inspect capture:a -o json")
	s.recordStdout(collect)
	s.request(`POST /api/undo_once {"workspaceId":"{workspace}","key":"capture:a"}`).exact = true
}

// playOnceMaintenance covers recording, releasing and expiring the keys of once=.
func (s *scenario) playOnceMaintenance() {
	s.must(os.WriteFile(filepath.Join(s.Dir, "keys.csv"), []byte("key,value\ncapture:d,8\n"), 0o600))
	s.run("coflux once record capture:b --value 7", "coflux once record --closed capture:c", "coflux once record --file keys.csv")
	for _, order := range []string{"b", "c", "d"} {
		s.recordStdout("coflux submit --result orders/collect " + order)
	}
	s.request(
		`POST /api/record_once {"workspaceId":"{workspace}","keys":[{"key":"capture:e","value":"9"}]}`,
		"GET /api/once_summary?workspaceId={workspace}&prefix=capture:e",
		`POST /api/forget_once_keys {"workspaceId":"{workspace}","prefix":"capture:","before":1}`,
		`POST /api/set_once_lifetime {"workspaceId":"{workspace}","lifetimeMs":8640000000}`,
		"GET /api/once_gaps",
		`POST /api/release_once_keys {"workspaceId":"{workspace}","keys":["capture:b"]}`,
	)
	s.run(
		"coflux once forget --prefix capture: --older-than 30d --dry-run",
		"coflux once forget --prefix capture:", // it cannot ask
		"coflux once forget --prefix capture: --yes -o json",
		"coflux once lifetime 1h",
		"coflux once lifetime 90d",
		"coflux once lifetime -o json",
		"coflux once missing -o json",
		"coflux once list --status held -o json",
		"coflux once release capture:b",
		"coflux once release --all --yes",
		"coflux resume --hold-new-keys", // the mesh was not restored
	)
}

// playBacklog covers submitting runs in a batch, and counting and moving queued runs.
func (s *scenario) playBacklog() {
	const submissions = `[{"module":"orders","target":"double","arguments":[["json","1"]],"delay":86400000},` +
		`{"module":"orders","target":"double","namedArguments":{"color":["json","1"]}}]`
	s.nameID("postponed", "runId", s.request(`POST /api/submit_workflows {"workspaceId":"{workspace}","submissions":`+submissions+`}`))
	s.recordColumns("coflux queue --totals")
	s.run("coflux runs list --workflow orders/double --status backlog -o json", "coflux env set CARRIER post")
	s.recordValues("coflux runs move --queued --workflow orders/double --yes -o json")
	s.run("coflux runs cancel {postponed}")
	s.request(`POST /api/cancel_execution {"workspaceId":"{workspace}","executionId":"{good}:1:1","onlyQueued":true}`)
}

// playFormat8 covers the features added in fb76a374.
func (s *scenario) playFormat8() {
	const submit = `POST /api/submit_workflow {"workspaceId":"{workspace}","module":"orders","target":"double",`
	const options = `"arguments":[["json","1"]],"delay":86400000,"expires":60000,"tenant":"acme"}`
	s.nameID("tenanted", "runId", s.request(submit+options))
	s.run(
		"coflux runs cancel {tenanted}",
		"coflux failures retry --status retrying --yes -o json",
		"coflux alerts create outage --on retrying --to workflow:payments/digest",
		"coflux once forget --undone --generation 9 capture:a",
		"coflux rollback sales --move-started",
		"coflux docs durable",
	)
}

// playFormat9 covers the features added in 6f7ff593.
func (s *scenario) playFormat9() {
	s.run("coflux deploy ninth --name payouts --dry-run -o json", "coflux deploy ninth --name payouts")
	s.recordStdout("coflux env get CURRENCY")
	s.nameID("payout", "runId", s.run("coflux submit payouts/pay --no-wait -o json"))
	s.awaitNamedRun("payout")
	s.run("coflux failures resolve {payout}:3", "coflux failures resolve {payout}:3 --value 7")
	s.recordStdout("coflux runs result {payout}")
	s.run(
		"coflux backfill ledger/day --from 2026-03-04 --to 2026-03-04 --yes",
		"coflux backfill ledger/day --outdated --dry-run -o json",
		"coflux logs --grep ordered --workflow shop/order",
		"coflux history set --clear --workflow shop/report",
	)
	s.request("GET /api/periods?workspaceId={workspace}&workflow=ledger/day")
}

// playOutage covers a mesh that loses quorum, and then its last node.
func (s *scenario) playOutage() {
	others := []*e2e.Node{s.Add("--workspace", "idle"), s.Add("--workspace", "idle")}
	s.pollUntil("GET /api/nodes", `("role":"voter".*){2}`)
	for _, n := range others {
		n.HardKill()
	}
	e2e.Await(s.T, e2e.WaitTimeout, func() string {
		if r := s.send("GET /api/nodes", ""); !strings.Contains(e2e.Compact(r.stdout), `"quorum":false`) {
			return "the node still reports quorum: " + r.stdout
		}
		return ""
	})
	s.record("without a majority: coflux nodes", s.execute("coflux nodes", s.node.Host()))
	s.record("without a majority: GET /readyz", s.send("GET /readyz", ""))
	s.node.Signal(s.T, syscall.SIGTERM)
	s.record("coflux-node after SIGTERM", &step{status: s.node.Wait(s.T, e2e.WaitTimeout)})
	s.record("without a node: coflux runs list -o json", s.execute("coflux runs list -o json", s.node.Host()))
}

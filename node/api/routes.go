package api

import (
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// handler answers one request or says why not.
type handler func(*Server, http.ResponseWriter, *http.Request) error

// route is one row of the table of routes.
type route struct {
	method, path string
	needs        permission
	handle       handler
	doc          string
}

// routes is the table of contents: all that can be asked over HTTP.
var routes = []route{
	{"GET", "/healthz", permOpen, (*Server).healthz, "whether the process lives: always 200"},
	{"GET", "/readyz", permOpen, (*Server).readyz, "whether the node can answer: 200 once a leader is known and the node has caught up, otherwise 503"},
	{"POST", "/api/login", permOpen, (*Server).login, "have a browser remember a token"},
	{"POST", "/api/logout", permOpen, (*Server).logout, "have it forget the token"},
	{"GET", "/api/logins", permOpen, (*Server).logins, "the providers with which people can log in on the page"},
	{"GET", "/login/start", permOpen, (*Server).startLogin, "send a browser to a provider, so that somebody logs in there"},
	{"GET", loginReturn, permOpen, (*Server).finishLogin, "where the provider sends it back to"},
	{"GET", "/ca.pem", permOpen, (*Server).authority, "the certificate of the mesh's authority"},
	{"GET", "/api/discover", permRead, (*Server).discover, "the versions of the node, and what the caller may see"},
	{"GET", "/api/nodes", permRead, (*Server).nodes, "the nodes of the mesh, as this node sees them"},
	{"POST", "/api/remove_node", permAdmins, (*Server).removeNode, "take a node out of the mesh for good, or say how far the removal is"},
	{"POST", "/api/rotate_secret", permAdmins, (*Server).rotateSecret, "give the mesh a new secret, so that nobody gets in with the old one"},
	{"POST", "/api/create_join_token", permAdmins, (*Server).createJoinToken, "let machines join the mesh"},
	{"GET", "/api/trace", permRead, (*Server).trace, "when an execution reached each of its stages on this node"},
	{"POST", "/api/submit_workflow", permSubmit, (*Server).submitWorkflow, "start a run"},
	{"PUT", "/api/upload_file", permDesk, (*Server).uploadFile, "store a file, so that it can be an argument"},
	{"POST", "/api/open_link", permOpen, (*Server).openLink, "have a browser remember a link to the desk"},
	{"GET", "/api/desk", permDesk, (*Server).desk, "what the caller may start at the desk, and has started there"},
	{"POST", "/api/desk/start", permDesk, (*Server).startAtDesk, "start a run that belongs to the caller"},
	{"GET", "/api/desk/run", permDesk, (*Server).deskRun, "how a run of the caller stands, with its arguments and its result"},
	{"GET", "/api/desk/file", permDesk, (*Server).deskFile, "a file in the arguments or the result of a run of the caller"},
	{"POST", "/api/desk/stop", permDesk, (*Server).stopAtDesk, "cancel a run of the caller"},
	{"POST", "/api/desk/mail", permDesk, (*Server).wishMail, "send a mail when a run of the caller has ended"},
	{"POST", "/api/cancel_execution", permSubmit, (*Server).cancelExecution, "cancel an execution, with all that it has called"},
	{"POST", "/api/rerun_step", permSubmit, (*Server).rerunStep, "run a step again"},
	{"POST", "/api/repair_step", permSubmit, (*Server).repairStep, "give a step other arguments or a result, and let its workflow go on"},
	{"GET", "/api/worker", permWorker, (*Server).worker, "attach an agent-only process: a WebSocket"},
	{"POST", "/api/hold_blobs", permWorker, (*Server).holdBlobs, "keep blobs for an hour, until a row refers to them"},
	{"POST", "/api/worker_died", permWorker, (*Server).workerDied, "say that a worker has died with all that it ran"},
	{"POST", "/api/resume", permOperates, (*Server).resume, "let work start again in a mesh that was recovered or restored"},
	{"POST", "/api/lose_node", permOperates, (*Server).loseNode, "say that the machine of a node that is out of contact is off, so that nothing waits for it"},
	{"POST", "/api/drain_node", permOperates, (*Server).drainNode, "keep new work away from a node or worker, or let it take work again"},
	{"POST", "/api/set_lease", permAdmins, (*Server).setLease, "change how long work may be out of contact before it is given up"},
	{"POST", "/api/create_workspace", permSubmit, (*Server).createWorkspace, "create a workspace"},
	{"POST", "/api/update_workspace", permOperate, (*Server).updateWorkspace, "rename a workspace, or change what it is based on"},
	{"POST", "/api/pause_workspace", permOperate, (*Server).pauseWorkspace, "start nothing new in a workspace; running work goes on"},
	{"POST", "/api/resume_workspace", permOperate, (*Server).resumeWorkspace, "end a pause"},
	{"POST", "/api/archive_workspace", permOperate, (*Server).archiveWorkspace, "end a workspace for good"},
	{"POST", "/api/set_secret", permOperate, (*Server).setSecret, "set a secret of a workspace"},
	{"POST", "/api/delete_secret", permOperate, (*Server).deleteSecret, "forget a secret"},
	{"POST", "/api/set_concurrency", permOperate, (*Server).setConcurrency, "set how many executions that need a name may run at once"},
	{"POST", "/api/clear_concurrency", permOperate, (*Server).clearConcurrency, "remove a limit that was set, so that the one in the code counts again"},
	{"POST", "/api/register_manifests", permSubmit, (*Server).registerManifests, "register the workflows of modules, so that they can be submitted"},
	{"POST", "/api/archive_module", permSubmit, (*Server).archiveModule, "forget the workflows of a module"},
	{"GET", "/topics/workspaces/{workspace}/deployments", permRead, (*Server).deployments, "the deployments of a workspace by name, with their versions and nodes"},
	{"POST", "/api/deploy", permWorker, (*Server).deploy, "have all nodes of a workspace run a new version of some modules"},
	{"POST", "/api/rollback", permWorker, (*Server).rollback, "go back to an older version of a deployment"},
	{"POST", "/api/remove_deployment", permWorker, (*Server).removeDeployment, "remove a deployment with all its versions"},
	{"POST", "/api/create_token", permAdmin, (*Server).createToken, "create a token for a person or a program"},
	{"POST", "/api/revoke_token", permAdmin, (*Server).revokeToken, "revoke a token"},
	{"POST", "/api/add_issuer", permAdmins, (*Server).addIssuer, "accept the tokens of an OpenID provider"},
	{"POST", "/api/remove_issuer", permAdmins, (*Server).removeIssuer, "end the access of all that a provider has vouched for"},
	{"GET", "/topics/issuers", permAdmins, (*Server).issuers, "the OpenID providers whose tokens are accepted"},
	{"GET", "/api/audit", permAdmins, (*Server).auditLog, "who did what through which node"},
	{"GET", "/topics/tokens", permAdmin, (*Server).tokens, "the tokens that are valid"},
	{"GET", "/topics/workspaces/{workspace}/alerts", permRead, (*Server).alerts, "who is told when something goes wrong"},
	{"POST", "/api/create_alert", permAdmin, (*Server).createAlert, "tell people when something goes wrong"},
	{"POST", "/api/test_alert", permAdmin, (*Server).testAlert, "send a notice that says that it is a test"},
	{"POST", "/api/delete_alert", permAdmin, (*Server).deleteAlert, "delete an alert"},
	{"GET", "/topics/workspaces/{workspace}/webhooks", permRead, (*Server).webhooks, "the webhooks with their latest calls, without their secrets"},
	{"POST", "/api/add_webhook", permOperate, (*Server).addWebhook, "give a workflow an address at which a request starts it"},
	{"POST", "/api/update_webhook", permOperate, (*Server).updateWebhook, "change what a webhook starts, and how"},
	{"POST", "/api/renew_webhook", permOperate, (*Server).renewWebhook, "give a webhook a new secret"},
	{"POST", "/api/pause_webhook", permOperate, (*Server).pauseWebhook, "have a webhook refuse requests"},
	{"POST", "/api/resume_webhook", permOperate, (*Server).resumeWebhook, "end the pause of a webhook"},
	{"POST", "/api/remove_webhook", permOperate, (*Server).removeWebhook, "remove a webhook"},
	{"POST", hookPath + "{webhook}", permOpen, (*Server).callWebhook, "start the workflow of a webhook"},
	{"GET", hookPath + "{webhook}", permOpen, (*Server).checkWebhook, "check that a webhook exists, without starting a run"},
	{"POST", "/api/rotate_epoch", permSuper, (*Server).rotate, "does nothing, and is here for scripts of Coflux 0.11"},
	{"POST", "/api/rotate_logs", permSuper, (*Server).rotate, "does nothing, and is here for scripts of Coflux 0.11"},
	{"POST", "/api/get_input", permRead, (*Server).getInput, "a question, and its answer if there is one"},
	{"POST", "/api/respond_input", permSubmit, (*Server).respondInput, "answer a question"},
	{"POST", "/api/dismiss_input", permSubmit, (*Server).dismissInput, "decline to answer a question"},
	{"POST", "/api/create_schedule", permSubmit, (*Server).createSchedule, "start a workflow again and again, at fixed times"},
	{"POST", "/api/update_schedule", permSubmit, (*Server).updateSchedule, "change what a schedule starts, and when"},
	{"POST", "/api/pause_schedule", permSubmit, (*Server).pauseSchedule, "pause a schedule, so that it starts nothing"},
	{"POST", "/api/resume_schedule", permSubmit, (*Server).resumeSchedule, "end the pause of a schedule"},
	{"POST", "/api/delete_schedule", permSubmit, (*Server).deleteSchedule, "delete a schedule"},
	{"POST", "/api/run_schedule", permSubmit, (*Server).runSchedule, "start a run of a schedule at once"},
	{"GET", "/api/schedule_times", permRead, (*Server).scheduleTimes, "the next due times of a schedule"},
	{"GET", "/api/due_times", permRead, (*Server).dueTimes, "when all schedules are due in the next hours"},
	{"GET", "/topics/workspaces/{workspace}/triggers", permRead, (*Server).triggers, "the triggers by name: what they watch, and what they have found"},
	{"POST", "/api/pause_trigger", permSubmit, (*Server).pauseTrigger, "pause a trigger, so that it starts nothing"},
	{"POST", "/api/resume_trigger", permSubmit, (*Server).resumeTrigger, "end the pause of a trigger"},
	{"POST", "/api/forget_trigger", permSubmit, (*Server).forgetTrigger, "empty the memory of a trigger, so that everything is new to it"},
	{"POST", "/api/look_trigger", permSubmit, (*Server).lookTrigger, "have a trigger look now"},
	{"POST", "/api/test_trigger", permSubmit, (*Server).testTrigger, "what a trigger would find now; it starts nothing"},
	{"GET", "/topics/calendars", permRead, (*Server).calendars, "the calendars by name, with their holidays"},
	{"POST", "/api/set_calendar", permOperates, (*Server).setCalendar, "make or change a calendar, which says on which days schedules run"},
	{"POST", "/api/delete_calendar", permOperates, (*Server).deleteCalendar, "delete a calendar that no schedule names"},
	{"GET", "/api/search", permRead, (*Server).search, "find modules, workflows and tasks by their names"},
	{"GET", "/api/history", permRead, (*Server).history, "how many finished runs are archived, and how long they are kept"},
	{"POST", "/api/set_history", permAdmin, (*Server).setHistory, "change when finished runs are archived, and how long they are kept"},
	{"GET", "/api/backup", permAdmins, (*Server).backup, "a backup of the whole mesh, as one file"},
	{"GET", "/api/runs", permRead, (*Server).listRuns, "the runs of a workspace, the newest first, by state, workflow and time"},
	{"GET", "/api/days", permRead, (*Server).days, "how many runs of each workflow there were on each of the last days, by state"},
	{"GET", "/api/costs", permRead, (*Server).costs, "what runs have used, by workflow, task, person, label or node"},
	{"GET", "/api/costs.csv", permRead, (*Server).costsFile, "the same as a file for spreadsheets"},
	{"GET", "/api/usual", permRead, (*Server).usual, "how long the tasks of a workflow usually take"},
	{"GET", "/api/await_run", permRead, (*Server).awaitRun, "wait until a run is over"},
	{"GET", "/api/read_stream", permRead, (*Server).readStream, "wait for the next items of a stream that a task writes"},
	{"POST", "/api/await_runs", permRead, (*Server).awaitRuns, "wait until one of several runs is over"},
	{"GET", "/topics/workspaces", permRead, (*Server).workspaces, "the workspaces, by id"},
	{"GET", "/topics/workspaces/{workspace}/manifests", permRead, (*Server).manifests, "the registered workflows, by module and name"},
	{"GET", "/topics/workspaces/{workspace}/schedules", permRead, (*Server).schedules, "the schedules by name, with their next and latest runs"},
	{"GET", "/topics/workspaces/{workspace}/modules", permRead, (*Server).modules, "the registered workflows with their unfinished runs"},
	{"GET", "/topics/workspaces/{workspace}/workflows", permRead, (*Server).workflows, "the registered workflows, with how their latest runs went"},
	{"GET", "/topics/workspaces/{workspace}/workflows/{module}/{target}", permRead, (*Server).workflow, "a workflow with its newest runs"},
	{"GET", "/topics/workspaces/{workspace}/runs/{run}", permRead, (*Server).run, "a run with all its steps"},
	{"GET", "/topics/workspaces/{workspace}/runs/{run}/steps", permRead, (*Server).steps, "how the steps of a run stand, in short"},
	{"GET", "/topics/workspaces/{workspace}/runs/{run}/steps/{step}", permRead, (*Server).step, "one step of a run, with all its attempts"},
	{"GET", "/topics/workspaces/{workspace}/runs/{run}/steps/{step}/observations", permRead, (*Server).stepObservations, "what a step of a durable run replays"},
	{"GET", "/topics/workspaces/{workspace}/runs/{run}/steps/{step}/values", permRead, (*Server).stepValues, "what a step needs to run on another machine"},
	{"GET", "/topics/workspaces/{workspace}/streams/{stream}", permRead, (*Server).showStream, "how a stream stands, with its newest items"},
	{"GET", "/topics/workspaces/{workspace}/queue", permRead, (*Server).queue, "the executions that wait or run, by id"},
	{"GET", "/topics/workspaces/{workspace}/inputs", permRead, (*Server).inputs, "the open questions that a run waits for, by id"},
	{"GET", "/api/why", permRead, (*Server).why, "what a run or a step waits for, and what would free it"},
	{"GET", "/topics/workspaces/{workspace}/concurrency", permRead, (*Server).concurrency, "how many executions may run at once, by the names that they need"},
	{"GET", "/topics/workspaces/{workspace}/secrets", permRead, (*Server).secrets, "the secrets of a workspace by name, without their values"},
	{"GET", "/topics/inputs/{input}", permRead, (*Server).input, "a question, and whether a run waits for the answer"},
	{"GET", "/topics/asset/{asset}", permRead, (*Server).asset, "the files of an asset"},
	{"GET", "/topics/workspaces/{workspace}/sessions", permRead, (*Server).sessions, "the nodes and workers that run work of the workspace, by session"},
	{"GET", "/blobs/{key...}", permRead, (*Server).getBlob, "the content of a blob"},
	{"HEAD", "/blobs/{key...}", permRead, (*Server).headBlob, "whether a blob exists"},
	{"PUT", "/blobs/{key...}", permSubmit, (*Server).putBlob, "store a blob; its key is the SHA-256 of its content"},
	{"GET", "/logs", permRead, (*Server).logs, "the log lines of a run"},
	{"GET", "/logs/text", permRead, (*Server).logText, "the log of a run as a text file"},
	{"POST", "/logs", permWorker, (*Server).postLogs, "store log lines of a worker"},
	{"GET", "/metrics", permRead, (*Server).metrics, "what Prometheus reads; with run or execution, the points that executions have recorded"},
	{"POST", "/metrics", permWorker, (*Server).postMetrics, "store points of a worker's metrics"},
	{"GET", "/debug/pprof/{name...}", permAdmins, (*Server).profile, "Go's profiles of this node, with --pprof"},
}

// mux builds one entry per path, so that a wrong method is told from a wrong path.
func (s *Server) mux() http.Handler {
	byPath := map[string]map[string]handler{}
	for _, r := range routes {
		if byPath[r.path] == nil {
			byPath[r.path] = map[string]handler{}
		}
		byPath[r.path][r.method] = permitted(r)
	}
	mux := http.NewServeMux()
	for path, methods := range byPath {
		mux.Handle(path, s.serve(dispatch(methods)))
	}
	for _, prefix := range []string{"/api/", "/topics/", "/debug/", hookPath} {
		mux.Handle(prefix, s.serve(unknownPath))
	}
	if s.Page != nil {
		mux.Handle("/", s.Page)
	} else {
		mux.Handle("/", s.serve(unknownPath))
	}
	return mux
}

// permitted is the handler of a route for those who may use it.
func permitted(to route) handler {
	if to.needs.role == "" {
		panic("the route " + to.path + " does not say who may use it") // a bug, met by every test
	}
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		noteOf(r).takes(to)
		asked, err := s.allow(r, to.needs)
		if err == nil {
			err = to.handle(s, w, asked)
			r.Body = asked.Body // a body that was read can be read again by passOn
		}
		return err
	}
}

func unknownPath(_ *Server, _ http.ResponseWriter, r *http.Request) error {
	return notFound("path", r.URL.Path)
}

func dispatch(methods map[string]handler) handler {
	var names []string
	for m := range methods {
		names = append(names, m)
	}
	if methods["GET"] != nil && methods["HEAD"] == nil {
		names = append(names, "HEAD")
	}
	slices.Sort(names)
	allow := strings.Join(names, ", ")
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		h := methods[r.Method]
		if h == nil && r.Method == http.MethodHead {
			h = methods[http.MethodGet]
		}
		if h == nil {
			w.Header().Set("Allow", allow)
			return &apitype.Error{Code: apitype.CodeMethod, Message: "this path does not answer " + fields.Quote(r.Method), Hint: "it answers " + allow}
		}
		return h(s, w, r)
	}
}

// serve makes an http.Handler of a handler: its error is the reply.
func (s *Server) serve(h handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := h(s, w, r)
		if isForOthers(err) {
			err = s.passOn(w, r, err)
		}
		if err != nil {
			s.refuse(w, r, err)
		}
	})
}

// refuse answers with an error. What is internal goes to the log, as the client is not told.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	e := asError(err)
	noteOf(r).refused(e.Code)
	if backToDesk(w, r, e) {
		return
	}
	if forwarded(r) {
		w.Header().Set(errorCode, e.Code)
	}
	if e.Code == scheduler.CodeInternal && r.Context().Err() == nil {
		s.Logger.Error("request failed", "method", r.Method, "path", r.URL.Path, "error", err)
	}
	status := statuses[e.Code]
	if status == 0 {
		status = http.StatusInternalServerError
	}
	if status == http.StatusServiceUnavailable && e.Code != apitype.CodeNoQuorum {
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, status, e)
}

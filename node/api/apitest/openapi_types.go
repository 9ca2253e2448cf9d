package apitest

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// This file contains what the OpenAPI document needs beyond the Go types.

// Unions lists the alternatives for fields whose Go type is any, by type and field.
var Unions = map[string]union{
	"ExecutionDoc.Dependencies":  {"Dependency", []any{apitype.ResultDependency{}, apitype.InputDependency{}, apitype.AssetReference{}}},
	"ExecutionDoc.Result":        result,
	"AwaitedDoc.Result":          result,
	"AwaitedRun.Result":          result,
	"LinkedResult.Result":        result,
	"ValueDoc.References":        {"Reference", []any{apitype.ExecutionReference{}, apitype.InputReference{}, apitype.AssetReference{}, apitype.LogAsset{}, apitype.FragmentReference{}}},
	"PostMetricsRequest.Entries": {"PostedMetric", []any{postedPoint{}, postedDefinition{}}},
	"Matches.Matches":            {"Match", []any{apitype.ModuleMatch{}, apitype.TargetMatch{}}},
}

type union struct {
	name     string
	Variants []any
}

// nullableLists names the list fields that may be null in responses.
var nullableLists = []string{"InputDoc.Actions", "Workflow.Parameters"}

// releasedSchemaNames maps Go types to the released names of their schemas. Other schemas are named
// after their type, without the suffix Doc, and with Body in place of Request.
var releasedSchemaNames = map[string]string{
	"AwaitedDoc":               "AwaitRunResponse",
	"BackfillOptions":          "EachBody",
	"CacheOptions":             "GivenCache",
	"CancelExecutionRequest":   "CancelBody",
	"Configuration":            "Options",
	"CreateJoinTokenRequest":   "JoinTokenBody",
	"CreateTokenResponse":      "NewToken",
	"DeclaredLimit":            "Declared",
	"DeferOptions":             "GivenDefer",
	"Definition":               "WorkflowDefinition",
	"DeleteAlertRequest":       "AlertBody",
	"Discovery":                "Discover",
	"DismissInputRequest":      "DismissBody",
	"ExecRef":                  "ExecutionName",
	"GetInputRequest":          "InputBody",
	"HoldBlobsRequest":         "HoldBody",
	"IDResponse":               "Id",
	"InputResponse":            "Response",
	"InputSummary":             "OpenInput",
	"Keep":                     "Bounds",
	"LogPageDoc":               "LogsPage",
	"LoginResponse":            "Login",
	"MetricPage":               "MetricsPage",
	"MetricPoint":              "MetricEntry",
	"OKResponse":               "Ok",
	"Queued":                   "QueuedExecution",
	"Readiness":                "Ready",
	"RegisterManifestsRequest": "RegisterBody",
	"RemoveIssuerRequest":      "IssuerBody",
	"RepairStepRequest":        "RepairBody",
	"RerunStepRequest":         "RerunBody",
	"RespondInputRequest":      "RespondBody",
	"RetryOptions":             "GivenRetries",
	"RunPage":                  "RunsPage",
	"RunScheduleResponse":      "ScheduledRun",
	"ScheduleOptions":          "ScheduleTerms",
	"ScheduleOutcome":          "DueTime",
	"SetLeaseRequest":          "LeaseBody",
	"StrandedRun":              "Stranded",
	"SubmitWorkflowRequest":    "SubmitBody",
	"SubmitWorkflowResponse":   "Submitted",
	"WatchOptions":             "RegisteredWatch",
	"WorkflowKeep":             "WorkflowBounds",
	"WorkspaceRecord":          "WorkspaceHistory",
}

var result = union{"Result", []any{apitype.ValueResult{}, apitype.ErrorResult{}, apitype.LostResult{}, apitype.ContinuedResult{}, apitype.LinkedResult{}, apitype.CancelledResult{}}}

// typeOverrides provides types for the fields whose Go type is less precise than the API.
var typeOverrides = map[string]any{
	"RegisterManifestsRequest.Manifests": map[string]map[string]registeredWorkflow{},
	"Schedule.Arguments":                 []apitype.ValueDoc{},
	"PostLogsRequest.Messages":           []postedLog{},
	"PostMetricsRequest.Entries":         []any{},
}

type givenLimits struct {
	Memory int64 `json:"memory,omitempty"` // bytes
	CPU    int64 `json:"cpu,omitempty"`    // seconds of CPU time
	Files  int64 `json:"files,omitempty"`  // open files
}

type registeredWorkflow struct {
	Parameters  []registeredParameter    `json:"parameters"`            // at most 20
	WaitFor     []int                    `json:"waitFor"`               // indexes of parameters whose executions must finish before it starts
	Delay       int64                    `json:"delay"`                 // delay before the start, in ms
	Instruction string                   `json:"instruction,omitempty"` // instructions for users who start it, at most 5000 characters
	Limits      *givenLimits             `json:"limits,omitempty"`      // resource limits for each process of an execution
	Share       []string                 `json:"share,omitempty"`       // the groups that may start it at the desk
	Schedule    *apitype.ScheduleOptions `json:"schedule,omitempty"`    // starts it at fixed times
	Trigger     *apitype.Source          `json:"trigger,omitempty"`     // starts it on events
	Watch       *apitype.WatchOptions    `json:"watch,omitempty"`       // what alerts check
	Edition     string                   `json:"edition,omitempty"`     // selects the defaults of code from version 0.6.0
	apitype.RunOptions
}

type registeredParameter struct {
	Name       string          `json:"name"`
	Default    *string         `json:"default,omitempty"`    // JSON text
	Annotation *string         `json:"annotation,omitempty"` // in Python syntax
	Optional   bool            `json:"optional,omitempty"`   // it has a default that JSON cannot express
	Schema     json.RawMessage `json:"schema,omitempty"`     // a JSON Schema that arguments must match
}

type postedLog struct {
	RunID       string                     `json:"runId"`
	ExecutionID string                     `json:"executionId"`
	WorkspaceID string                     `json:"workspaceId,omitempty"`
	Timestamp   int64                      `json:"timestamp,omitempty"` // ms since 1970; defaults to the current time
	Level       int                        `json:"level,omitempty"`     // 0 debug, 1 stdout, 2 info, 3 stderr, 4 warning, 5 error
	Template    *string                    `json:"template,omitempty"`  // the text, with {name} for values
	Values      map[string]json.RawMessage `json:"values,omitempty"`
	Origin      string                     `json:"origin,omitempty"` // with seq, identifies duplicate lines
	Seq         uint64                     `json:"seq,omitempty"`
}

type postedPoint struct {
	Key   string  `json:"key"`
	Value float64 `json:"value"`
	At    float64 `json:"at"` // the position on the x axis
	postedEntry
}

type postedDefinition struct {
	Metric json.RawMessage `json:"metric"` // as workers of this version send it
	postedEntry
}

type postedEntry struct {
	RunID       string `json:"runId"`
	ExecutionID string `json:"executionId"`
	WorkspaceID string `json:"workspaceId,omitempty"`
	Timestamp   int64  `json:"timestamp,omitempty"` // ms since 1970; defaults to the current time
	Origin      string `json:"origin,omitempty"`    // with seq, identifies duplicate entries
	Seq         uint64 `json:"seq,omitempty"`
}

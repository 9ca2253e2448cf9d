package client

import "github.com/coflux-mesh/coflux/node/apitype"

// Aliases for the API document types, which are declared and documented in package apitype.
type (
	Alert             = apitype.Alert
	Asset             = apitype.Asset
	AssetFile         = apitype.AssetFile
	AssetSummary      = apitype.AssetSummary
	Audit             = apitype.Audit
	AuditEntry        = apitype.AuditEntry
	Diagnostics       = apitype.Diagnostics
	Support           = apitype.Support
	Awaited           = apitype.Awaited
	BatchItem         = apitype.BatchItem
	CacheOrigin       = apitype.CacheOrigin
	GitCommit         = apitype.GitCommit
	Refresh           = apitype.Refresh
	Calendar          = apitype.Calendar
	CalendarDay       = apitype.CalendarDay
	CalendarImport    = apitype.CalendarImport
	Child             = apitype.Child
	Cost              = apitype.Cost
	Costs             = apitype.Costs
	DeclaredLimit     = apitype.DeclaredLimit
	Definition        = apitype.Definition
	Deployed          = apitype.Deployed
	Resumed           = apitype.Resumed
	QueuedRuns        = apitype.QueuedRuns
	Deployment        = apitype.Deployment
	DeploymentVersion = apitype.DeploymentVersion
	Discovery         = apitype.Discovery
	Drain             = apitype.Drain
	Downgrade         = apitype.Downgrade
	Each              = apitype.Each
	ExactValue        = apitype.ExactValue
	Execution         = apitype.Execution
	File              = apitype.File
	Frame             = apitype.Frame
	Grant             = apitype.Grant
	History           = apitype.History
	Input             = apitype.Input
	InputSummary      = apitype.InputSummary
	Issuer            = apitype.Issuer
	JoinToken         = apitype.JoinToken
	Limit             = apitype.Limit
	Limits            = apitype.Limits
	LogEntry          = apitype.LogEntry
	LogMatch          = apitype.LogMatch
	LogPage           = apitype.LogPage
	LogSearchPage     = apitype.LogSearchPage
	Look              = apitype.Look
	MachineUse        = apitype.MachineUse
	MetricDefinition  = apitype.MetricDefinition
	MetricPage        = apitype.MetricPage
	MetricPoint       = apitype.MetricPoint
	Node              = apitype.Node
	NodeModule        = apitype.NodeModule
	Nodes             = apitype.Nodes
	Observation       = apitype.Observation
	Parameter         = apitype.Parameter
	Period            = apitype.Period
	PeriodCounts      = apitype.PeriodCounts
	Periods           = apitype.Periods
	PeriodsQuery      = apitype.PeriodsQuery
	QueueCounts       = apitype.QueueCounts
	QueueTotals       = apitype.QueueTotals
	Queued            = apitype.Queued
	Reference         = apitype.Reference
	Removal           = apitype.Removal
	RepairRequest     = apitype.RepairRequest
	Repaired          = apitype.Repaired
	Rerun             = apitype.Rerun
	Result            = apitype.Result
	Rotated           = apitype.Rotated
	Run               = apitype.Run
	RunEvent          = apitype.RunEvent
	RunPage           = apitype.RunPage
	RunSummary        = apitype.RunSummary
	Schedule          = apitype.Schedule
	ScheduleOutcome   = apitype.ScheduleOutcome
	EnvChanged        = apitype.EnvChanged
	EnvVar            = apitype.EnvVar
	WorkerSecret      = apitype.WorkerSecret
	WorkerCode        = apitype.WorkerCode
	Secret            = apitype.Secret
	State             = apitype.State
	StateVersion      = apitype.StateVersion
	Session           = apitype.Session
	Source            = apitype.Source
	Step              = apitype.Step
	FunctionTypes     = apitype.FunctionTypes
	StepObservations  = apitype.StepObservations
	StepValues        = apitype.StepValues
	StrandedRun       = apitype.StrandedRun
	StreamFacts       = apitype.StreamFacts
	StreamPage        = apitype.StreamPage
	Submitted         = apitype.Submitted
	Tested            = apitype.Tested
	Token             = apitype.Token
	TraceEvent        = apitype.TraceEvent
	Trigger           = apitype.Trigger
	Usage             = apitype.Usage
	Value             = apitype.Value
	Webhook           = apitype.Webhook
	WebhookSecret     = apitype.WebhookSecret
	Why               = apitype.Why
	Workflow          = apitype.Workflow
	WorkflowSummary   = apitype.WorkflowSummary
	Workspace         = apitype.Workspace
	WorkspaceRecord   = apitype.WorkspaceRecord
)

// The values of Result.Type.
const (
	ResultValue     = apitype.ResultValue
	ResultError     = apitype.ResultError
	ResultTimeout   = apitype.ResultTimeout
	ResultAbandoned = apitype.ResultAbandoned
	ResultCancelled = apitype.ResultCancelled
	ResultSuspended = apitype.ResultSuspended
	ResultCached    = apitype.ResultCached
	ResultDeferred  = apitype.ResultDeferred
	ResultSpawned   = apitype.ResultSpawned
)

// FileTitle is the schema title that the Python package uses for a File.
const FileTitle = apitype.FileTitle

// RoleOther is the role of a node that has this mesh's secret but belongs to another mesh.
const RoleOther = apitype.RoleOther

// OrNil returns a pointer to s, or nil if s is empty.
func OrNil(s string) *string { return apitype.OrNil(s) }

// Raised returns the innermost frame in the user's own code, or else the innermost frame, or nil.
func Raised(frames []Frame) *Frame { return apitype.Raised(frames) }

// WithoutTargets returns a hint for a module that has no tasks and no workflows. functions lists
// the module's functions as MODULE/FUNCTION.
func WithoutTargets(functions []string) string { return apitype.WithoutTargets(functions) }

// Disk usage and deletion.
type (
	DeletedRuns      = apitype.DeletedRuns
	DiskSizes        = apitype.DiskSizes
	DiskUsage        = apitype.DiskUsage
	RetentionPreview = apitype.RetentionPreview
)

// ExpiredKey is the Key of a Value that retention has removed.
const ExpiredKey = apitype.ExpiredKey

package client

import "github.com/coflux-mesh/coflux/node/apitype"

// Aliases for the API document types, which are declared and documented in package apitype.
type (
	Actor             = apitype.Actor
	Alert             = apitype.Alert
	Asset             = apitype.Asset
	AssetEntry        = apitype.AssetEntry
	AssetFile         = apitype.AssetFile
	AssetSummary      = apitype.AssetSummary
	Audit             = apitype.Audit
	AuditEntry        = apitype.AuditEntry
	Diagnostics       = apitype.Diagnostics
	DeployedToken     = apitype.DeployedToken
	Collection        = apitype.Collection
	UnscannedHolder   = apitype.UnscannedHolder
	LostArchiveFile   = apitype.LostArchiveFile
	NodeDiagnostics   = apitype.NodeDiagnostics
	NodeSupport       = apitype.NodeSupport
	StuckRun          = apitype.StuckRun
	BlockedSchedule   = apitype.BlockedSchedule
	ScheduleGaps      = apitype.ScheduleGaps
	StalledSchedule   = apitype.StalledSchedule
	Quota             = apitype.Quota
	TruncatedList     = apitype.TruncatedList
	SuspectCall       = apitype.SuspectCall
	Support           = apitype.Support
	Awaited           = apitype.Awaited
	BatchItem         = apitype.BatchItem
	Cache             = apitype.Cache
	CacheOrigin       = apitype.CacheOrigin
	CodeChange        = apitype.CodeChange
	CodeChanges       = apitype.CodeChanges
	CodeVersion       = apitype.CodeVersion
	FileDiff          = apitype.FileDiff
	GitCommit         = apitype.GitCommit
	StepSource        = apitype.StepSource
	Refresh           = apitype.Refresh
	Calendar          = apitype.Calendar
	CalendarDay       = apitype.CalendarDay
	CalendarImport    = apitype.CalendarImport
	Cause             = apitype.Cause
	Child             = apitype.Child
	CommonOptions     = apitype.CommonOptions
	Configuration     = apitype.Configuration
	Cost              = apitype.Cost
	Costs             = apitype.Costs
	DeclaredLimit     = apitype.DeclaredLimit
	Defer             = apitype.Defer
	Definition        = apitype.Definition
	Dependency        = apitype.Dependency
	Deployed          = apitype.Deployed
	Resumed           = apitype.Resumed
	QueuedRuns        = apitype.QueuedRuns
	StayingRuns       = apitype.StayingRuns
	Deployment        = apitype.Deployment
	DeploymentVersion = apitype.DeploymentVersion
	Desk              = apitype.Desk
	DeskFile          = apitype.DeskFile
	DeskFiles         = apitype.DeskFiles
	DeskResult        = apitype.DeskResult
	DeskRun           = apitype.DeskRun
	DeskStarted       = apitype.DeskStarted
	DeskValue         = apitype.DeskValue
	DeskWorkflow      = apitype.DeskWorkflow
	Discovery         = apitype.Discovery
	Drain             = apitype.Drain
	Downgrade         = apitype.Downgrade
	Each              = apitype.Each
	ExactValue        = apitype.ExactValue
	ExecRef           = apitype.ExecRef
	Execution         = apitype.Execution
	Failure           = apitype.Failure
	Fault             = apitype.Fault
	File              = apitype.File
	FinishedCall      = apitype.FinishedCall
	Frame             = apitype.Frame
	Grant             = apitype.Grant
	History           = apitype.History
	Hour              = apitype.Hour
	Input             = apitype.Input
	InputResponse     = apitype.InputResponse
	InputSummary      = apitype.InputSummary
	Issuer            = apitype.Issuer
	JoinToken         = apitype.JoinToken
	Keep              = apitype.Keep
	LatestRun         = apitype.LatestRun
	Limit             = apitype.Limit
	Limits            = apitype.Limits
	LogEntry          = apitype.LogEntry
	LogMatch          = apitype.LogMatch
	LogPage           = apitype.LogPage
	LogSearchPage     = apitype.LogSearchPage
	LogSearchProgress = apitype.LogSearchProgress
	Look              = apitype.Look
	ExistingItems     = apitype.ExistingItems
	UnmatchedPeriod   = apitype.UnmatchedPeriod
	DiskForecast      = apitype.DiskForecast
	MachineUse        = apitype.MachineUse
	MissingSecret     = apitype.MissingSecret
	MetricDefinition  = apitype.MetricDefinition
	MetricPage        = apitype.MetricPage
	MetricPoint       = apitype.MetricPoint
	Node              = apitype.Node
	NodeModule        = apitype.NodeModule
	Nodes             = apitype.Nodes
	Observation       = apitype.Observation
	OpenedLink        = apitype.OpenedLink
	Parameter         = apitype.Parameter
	Period            = apitype.Period
	PeriodCause       = apitype.PeriodCause
	PeriodCounts      = apitype.PeriodCounts
	PeriodCoverage    = apitype.PeriodCoverage
	Periods           = apitype.Periods
	PeriodsQuery      = apitype.PeriodsQuery
	QueueCounts       = apitype.QueueCounts
	QueueTotals       = apitype.QueueTotals
	Queued            = apitype.Queued
	Reference         = apitype.Reference
	Removal           = apitype.Removal
	Repair            = apitype.Repair
	RepairRequest     = apitype.RepairRequest
	Repaired          = apitype.Repaired
	Rerun             = apitype.Rerun
	ResourceUse       = apitype.ResourceUse
	Result            = apitype.Result
	Retries           = apitype.Retries
	Rotated           = apitype.Rotated
	Run               = apitype.Run
	RunBrief          = apitype.RunBrief
	RunEvent          = apitype.RunEvent
	RunPage           = apitype.RunPage
	RunSummary        = apitype.RunSummary
	RunningLimit      = apitype.RunningLimit
	Schedule          = apitype.Schedule
	ScheduleOutcome   = apitype.ScheduleOutcome
	EnvChanged        = apitype.EnvChanged
	EnvVar            = apitype.EnvVar
	WorkerSecret      = apitype.WorkerSecret
	WorkerCode        = apitype.WorkerCode
	WorkerSelection   = apitype.WorkerSelection
	WorkerDemand      = apitype.WorkerDemand
	WorkerVersion     = apitype.WorkerVersion
	Secret            = apitype.Secret
	State             = apitype.State
	StateRead         = apitype.StateRead
	StateVersion      = apitype.StateVersion
	Session           = apitype.Session
	SetLimit          = apitype.SetLimit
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
	TriggeredRun      = apitype.TriggeredRun
	Usage             = apitype.Usage
	Value             = apitype.Value
	Webhook           = apitype.Webhook
	WebhookSecret     = apitype.WebhookSecret
	Why               = apitype.Why
	Workflow          = apitype.Workflow
	WorkflowKeep      = apitype.WorkflowKeep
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
	ResultRecurred  = apitype.ResultRecurred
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
	DeletedRuns        = apitype.DeletedRuns
	DiskSizes          = apitype.DiskSizes
	DiskUsage          = apitype.DiskUsage
	RetentionPreview   = apitype.RetentionPreview
	RunDiskUsage       = apitype.RunDiskUsage
	WorkflowDiskUsage  = apitype.WorkflowDiskUsage
	WorkspaceDiskUsage = apitype.WorkspaceDiskUsage
)

// ExpiredKey is the Key of a Value that retention has removed.
const ExpiredKey = apitype.ExpiredKey

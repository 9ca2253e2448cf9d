package access

import (
	"context"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// statusGone is the status of a desk run whose record was removed.
	statusGone = "gone"
	// StatusUnavailable is the status of a desk run whose record cannot be read from the archive.
	StatusUnavailable = "unavailable"
	// maxDeskFiles is the maximum number of files of an asset that the desk lists.
	maxDeskFiles = 500
)

// newDeskRun returns the status document of a run, and its result if it has one.
func newDeskRun(v *state.View, row *state.DeskRun) (apitype.DeskRun, *state.Result) {
	doc := apitype.DeskRun{RunID: row.Run, WorkspaceID: row.Workspace, Module: row.Module, Target: row.Target, CreatedAt: row.CreatedAt, Status: statusGone}
	run := v.Run(row.Run)
	if run == nil {
		return doc, nil
	}
	status, _, last := runs.NewWaitingRuns(v, row.Workspace).Status(v, run)
	doc.Status = strings.Replace(status, runs.StatusAbandoned, runs.StatusFailed, 1)
	if step := v.Step(state.StepID{Run: row.Run, Number: 1}); step != nil {
		doc.Arguments = preview.Arguments(step.Arguments)
	}
	if last == nil {
		return doc, nil
	}
	return doc, last.Result
}

// IsUserFacing reports whether the workflow's author probably wrote the error message for end
// users. Errors from libraries may contain URLs, queries and passwords.
func IsUserFacing(e *state.Error, module string) bool {
	top, _, _ := strings.Cut(module, ".")
	return e.Type == "builtins.ValueError" || strings.HasPrefix(e.Type, top+".")
}

// loadDeskRun builds the document for one of the caller's runs. Warnings require a log search, so
// they are optional.
func loadDeskRun(s *base.Service, w http.ResponseWriter, r *http.Request, id string, withWarnings bool) (doc apitype.DeskResult, err error) {
	v, row, err := ownRun(s, w, r, id)
	if err != nil {
		return doc, err
	}
	workspace := v.Workspace(row.Workspace)
	if workspace != nil && base.PrincipalFromContext(r.Context()).Allows(core.RoleRead) {
		doc.RunPath = "/#/run/" + id + "?workspace=" + url.QueryEscape(workspace.Name)
	}
	doc.CanMail, doc.MailTo = v.InheritedSecret(row.Workspace, notify.DeskSecret) != nil, row.Email
	if n := v.Notification(row.NotificationID); n != nil {
		doc.MailFailed = n.LastError != ""
	}
	if v, err = s.Archive.WithRelated(r.Context(), v, id); err != nil {
		return doc, err
	}
	var result *state.Result
	doc.DeskRun, result = newDeskRun(v, row)
	if withWarnings && (doc.Status == runs.StatusCompleted || doc.Status == runs.StatusFailed) {
		doc.Warnings = DeskWarnings(r.Context(), s, v, row)
	}
	doc.Given = []apitype.DeskValue{}
	if step := v.Step(state.StepID{Run: id, Number: 1}); step != nil {
		for i := range min(len(step.Arguments), len(row.Parameters)) {
			argument, err := deskValue(r.Context(), s, v, &step.Arguments[i])
			if err != nil {
				return doc, err
			}
			argument.Name = row.Parameters[i]
			doc.Given = append(doc.Given, argument)
		}
	}
	switch {
	case result == nil:
	case result.Error != nil && IsUserFacing(result.Error, row.Module):
		doc.Problem = result.Error.Message
	case result.Type == state.ResultValue && result.Value != nil:
		value, err := deskValue(r.Context(), s, v, result.Value)
		doc.Result = &value
		return doc, err
	}
	return doc, nil
}

// deskValue returns a value with the files that it refers to. It reveals nothing about references
// that are not files.
func deskValue(ctx context.Context, s *base.Service, v *state.View, in *state.Value) (doc apitype.DeskValue, err error) {
	in = in.ForDisplay()
	doc = apitype.DeskValue{Data: values.RawJSON(in.Data), Key: in.BlobKey, Size: in.Size, References: []apitype.DeskFiles{}}
	references, _ := in.SplitExtras()
	for _, ref := range references {
		files := apitype.DeskFiles{Files: []apitype.DeskFile{}, Text: values.NonFiniteName(ref.BlobKey)}
		switch a := v.Asset(ref.ID); {
		case ref.BlobKey == state.ExpiredKey:
			files.Expired = true
		case ref.Kind == "fragment" && ref.Format == "bytes":
			files.Files = append(files.Files, apitype.DeskFile{Path: "result.bin", Key: ref.BlobKey, Size: ref.Size})
		case ref.Kind != state.KindAsset:
		case a != nil && a.Entry != nil:
			files.Files = append(files.Files, apitype.DeskFile{Path: a.Entry.Path, Key: a.Entry.BlobKey, Size: a.Entry.Size})
		default:
			list, err := values.AssetFiles(ctx, s, ref.BlobKey)
			if err != nil {
				return doc, err
			}
			paths := slices.Sorted(maps.Keys(list.Entries))
			files.More = max(0, len(paths)-maxDeskFiles)
			for _, p := range paths[:len(paths)-files.More] {
				files.Files = append(files.Files, apitype.DeskFile{Path: p, Key: list.Entries[p].BlobKey, Size: list.Entries[p].Size})
			}
		}
		doc.References = append(doc.References, files)
	}
	return doc, nil
}

func DeskRun(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.DeskRunRequest) (*apitype.DeskResult, error) {
	doc, err := loadDeskRun(s, w, r, params.RunID, true)
	if err != nil {
		return nil, err
	}
	return &doc, nil
}

// DeskFile serves a blob that appears in the document of one of the caller's runs, or in a shared result.
func DeskFile(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	id, err := fields.RequiredParam(r.URL.Query(), "runId")
	if err != nil {
		return err
	}
	var doc apitype.DeskResult
	doc.Result, err = sharedResult(s, w, r, id)
	if err == nil && doc.Result == nil {
		doc, err = loadDeskRun(s, w, r, id, false)
	}
	if err != nil {
		return err
	}
	key, shown := r.URL.Query().Get("key"), doc.Given
	if doc.Result != nil {
		shown = append(shown, *doc.Result)
	}
	for _, value := range shown {
		if key != "" && value.Key == key {
			return values.SendBlob(s, w, r, key, nil)
		}
		for _, ref := range value.References {
			if i := slices.IndexFunc(ref.Files, func(f apitype.DeskFile) bool { return f.Key == key }); i >= 0 {
				return values.SendBlob(s, w, r, key, pdfHeaders(r, path.Base(ref.Files[i].Path)))
			}
		}
	}
	return base.NotFound("file", key)
}

// pdfHeaders returns the headers that make a browser display a PDF inline, if the request asks for
// that. The browser's PDF viewer does not work in a sandbox.
func pdfHeaders(r *http.Request, name string) http.Header {
	if !r.URL.Query().Has("pdf") {
		return nil
	}
	return http.Header{"Content-Type": {"application/pdf"}, "Content-Security-Policy": {"frame-ancestors 'self'"},
		"Content-Disposition": {mime.FormatMediaType("inline", map[string]string{"filename": name})}}
}

// RedirectToDesk redirects a user who opened the URL of a desk file to the desk, which prompts for
// a login or explains the refusal. It reports whether it redirected.
func RedirectToDesk(w http.ResponseWriter, r *http.Request, e *apitype.Error) bool {
	if !base.HasTrait(r, base.OpensDesk) || r.Header.Get("Sec-Fetch-Dest") != "document" || e.Code != core.CodeUnauthorized && e.Code != core.CodeNotFound {
		return false
	}
	w.Header().Set("Location", "../../do/result?"+url.Values{"run": {r.URL.Query().Get("runId")}}.Encode()) // relative, for proxies with a path prefix
	w.WriteHeader(http.StatusSeeOther)
	return true
}

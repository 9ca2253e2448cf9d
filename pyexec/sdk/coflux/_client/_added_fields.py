"""The request fields that older nodes must not ignore, by route, each with its probe route.

Generated from node/api/compat/added.go by 'go test ./node/api -run TestOpenAPI -update'. Do not edit.
"""

ADDED: dict[str, dict[str, str]] = {
    "GET /api/audit": {
        "?noRuns": "",
    },
    "GET /api/failures": {
        "?queue": "",
    },
    "GET /api/flow": {
        "?queue": "",
    },
    "GET /api/once_keys": {
        "?runId": "",
    },
    "GET /api/runs": {
        "?minutes": "",
        "?hours": "/api/remove_deployment",
        "?since": "/api/remove_deployment",
        "?status": "/api/remove_deployment",
        "?until": "/api/remove_deployment",
        "?workflow": "/api/remove_deployment",
        "?search": "/api/repair_step",
        "?failure": "",
    },
    "GET /logs": {
        "?before": "/api/repair_step",
        "?last": "/api/repair_step",
        "?steps": "/api/repair_step",
        "?until": "/api/repair_step",
    },
    "GET /topics/workspaces/{workspace}/inputs": {
        "?limit": "",
    },
    "GET /topics/workspaces/{workspace}/queue": {
        "?running": "",
    },
    "POST /api/add_webhook": {
        "sender": "",
        "signature": "",
        "deliveryId": "",
        "event": "",
    },
    "POST /api/cancel_execution": {
        "force": "",
    },
    "POST /api/change_runs": {
        "accept": "",
        "moved": "",
        "reuse": "",
    },
    "POST /api/create_alert": {
        "remindMs": "",
    },
    "POST /api/create_schedule": {
        "each.refresh": "",
        "calendar": "/api/repair_step",
        "freeDay": "/api/repair_step",
        "labels.*": "/api/repair_step",
    },
    "POST /api/deploy": {
        "hasSetup": "",
        "queuedLatest": "",
        "edition": "",
        "environment.python": "",
        "environment.targets.*.freeThreaded": "",
        "hasLayout": "",
        "carryOver": "",
    },
    "POST /api/forget_once": {
        "generation": "",
    },
    "POST /api/register_manifests": {
        "manifests.*.*.lease": "/api/remove_deployment",
        "manifests.*.*.priority": "/api/remove_deployment",
        "manifests.*.*.schedule": "/api/remove_deployment",
        "manifests.*.*.watch": "/api/remove_deployment",
        "manifests.*.*.schedule.calendar": "/api/repair_step",
        "manifests.*.*.schedule.freeDay": "/api/repair_step",
        "manifests.*.*.schedule.labels.*": "/api/repair_step",
        "manifests.*.*.share": "/api/repair_step",
        "manifests.*.*.trigger": "/api/repair_step",
        "manifests.*.*.trigger.exclude": "",
        "manifests.*.*.trigger.byContent": "",
        "manifests.*.*.trigger.name": "",
        "manifests.*.*.trigger.expect": "",
        "manifests.*.*.trigger.timezone": "",
        "manifests.*.*.trigger.calendar": "",
        "manifests.*.*.trigger.freeDay": "",
        "manifests.*.*.trigger.all": "",
        "manifests.*.*.schedules": "",
        "manifests.*.*.retries.exponential": "",
        "manifests.*.*.expires": "",
        "manifests.*.*.queuedRuns": "",
        "manifests.*.*.edition": "",
        "manifests.*.*.celeryQueues": "",
    },
    "POST /api/repair_step": {
        "resultValue": "",
    },
    "POST /api/rerun_step": {
        "accept": "",
        "acceptChanges": "",
        "keepFailures": "",
        "moved": "",
        "reuse": "",
        "sameVersion": "/api/remove_deployment",
    },
    "POST /api/resume": {
        "holdNewKeys": "",
    },
    "POST /api/rollback": {
        "keepQueued": "",
        "carryOver": "",
    },
    "POST /api/set_history": {
        "archiveAfterMs": "/api/remove_deployment",
        "keepDisk": "",
        "keepValuesMs": "",
    },
    "POST /api/set_state": {
        "version": "",
    },
    "POST /api/submit_calls": {
        "calls.*.options.expires": "",
        "calls.*.options.retries.exponential": "",
        "calls.*.edition": "",
    },
    "POST /api/submit_code": {
        "call.options.expires": "",
        "tenant": "",
        "call.options.retries.exponential": "",
        "call.edition": "",
    },
    "POST /api/submit_workflow": {
        "expires": "",
        "tenant": "",
        "at": "/api/remove_deployment",
        "lease": "/api/remove_deployment",
        "namedArguments.*": "/api/remove_deployment",
        "priority": "/api/remove_deployment",
        "labels.*": "/api/repair_step",
        "retries.exponential": "",
        "refresh": "",
    },
    "POST /api/submit_workflows": {
        "submissions.*.expires": "",
        "submissions.*.tenant": "",
    },
    "POST /api/undo_once": {
        "generation": "",
    },
    "POST /api/update_schedule": {
        "calendar": "/api/repair_step",
        "freeDay": "/api/repair_step",
        "labels.*": "/api/repair_step",
    },
    "POST /api/update_webhook": {
        "sender": "",
        "signature": "",
        "deliveryId": "",
        "event": "",
    },
}

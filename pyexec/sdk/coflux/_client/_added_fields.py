"""The request fields that older nodes must not ignore, by route.

Generated from node/api/compat/added.go by 'go test ./node/api -run TestOpenAPI -update'. Do not edit.
"""

ADDED: dict[str, list[str]] = {
    "POST /api/deploy": [
        "needsDefaults",
        "settings",
    ],
    "POST /api/preview_history": [
        "clear",
    ],
    "POST /api/register_manifests": [
        "manifests.*.*.watch.deadlineAt",
    ],
    "POST /api/rerun_step": [
        "repeatSteps",
    ],
    "POST /api/rollback": [
        "moveStarted",
    ],
    "POST /api/set_history": [
        "clear",
    ],
}

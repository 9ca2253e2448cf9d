"""The request fields that older nodes must not ignore, by route.

Generated from the request types by 'go test ./node/api -run TestOpenAPI -update'. Do not edit.
"""

ADDED: dict[str, list[str]] = {}

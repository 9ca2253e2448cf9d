"""An adapter that writes value files to the temporary and working directories.

The temporary files are named like those of the published package.
"""

import json
import os
import sys
import tempfile


def send(**message):
    print(json.dumps(message), flush=True)


def value(path, fragment):
    with open(path, "w") as file:
        file.write("{}")
    with open(fragment, "w") as file:
        file.write("x")
    return {
        "type": "file",
        "format": "json",
        "path": path,
        "references": [["fragment", "bytes", fragment, 1, {}]],
    }


def main():
    if sys.argv[1] == "discover":
        send(targets=[{"module": sys.argv[2], "name": "t", "type": "task", "parameters": []}])
        return
    send(method="ready", params={"version": "0.11"})
    params = json.loads(sys.stdin.readline())["params"]
    caller = {"execution_id": params["execution_id"]}
    temp = os.path.join(tempfile.gettempdir(), f"coflux_carry_{os.getpid()}")
    argument = value(temp + "_a", temp + "_b")
    send(
        id=1,
        method="submit_execution",
        params={**caller, "module": "m", "target": "t", "arguments": [argument]},
    )
    sys.stdin.readline()
    outside = params["arguments"][0]["value"]
    send(
        method="log",
        params={
            **caller,
            "level": 2,
            "template": temp,
            "values": {"v": value(temp + "_c", outside)},
        },
    )
    result = value(temp + "_d", os.path.join(params["working_dir"], "e"))
    send(method="execution_result", params={**caller, "result": result})


main()

"""Records from loguru and structlog keep their levels."""

from harness import wait_for
from recipes import deploy

import coflux

DEFAULTS = """
import asyncio, multiprocessing, sys
import structlog
from loguru import logger
from coflux import workflow

log = structlog.get_logger()

@workflow(reuse_process=True)
def defaults():
    for level in ("debug", "info", "success", "warning", "error", "critical"):
        getattr(logger, level)(f"<loguru {level}>")
    for level in ("debug", "info", "warning", "error", "critical"):
        getattr(log, level)(f"<structlog {level}>", order=7)
    print("<print>")
    print("<print to stderr>", file=sys.stderr)

@workflow
def variants():
    try:
        {}["key"]
    except KeyError:
        logger.exception("<loguru exception>")
        log.exception("<structlog exception>")
    asyncio.run(log.awarning("<structlog async>"))
    child = multiprocessing.get_context("fork").Process(target=logger.error, args=["<forked>"])
    child.start()
    child.join()
    logger.remove()
    logger.add(sys.stdout, format="{message}", enqueue=True)
    logger.warning("<loguru queue>")
    logger.complete()
    structlog.configure(
        processors=[structlog.processors.JSONRenderer()],
        logger_factory=structlog.WriteLoggerFactory(),
    )
    structlog.get_logger().error("<structlog json>")
"""

DEBUG, STDOUT, INFO, STDERR, WARNING, ERROR = range(6)
EXPECTED = {
    "defaults": {
        "loguru debug": DEBUG,
        "loguru info": INFO,
        "loguru success": INFO,
        "loguru warning": WARNING,
        "loguru error": ERROR,
        "loguru critical": ERROR,
        "structlog debug": DEBUG,
        "structlog info": INFO,
        "structlog warning": WARNING,
        "structlog error": ERROR,
        "structlog critical": ERROR,
        "print": STDOUT,
        "print to stderr": STDERR,
    },
    "variants": {
        "loguru exception": ERROR,
        "structlog exception": ERROR,
        "structlog async": WARNING,
        "forked": ERROR,
        "loguru queue": WARNING,
        "structlog json": ERROR,
    },
}


def test_levels(mesh, project):
    project.write("levels.py", DEFAULTS)
    deploy(mesh, project)
    for workflow in ("defaults", "defaults", "variants"):  # the second call reuses the process
        run, expected = coflux.Client().submit(f"levels/{workflow}"), EXPECTED[workflow]
        run.result()

        def levels():
            lines = mesh.get(f"/logs?run={run.id}")["logs"]
            found = {
                name: [line["level"] for line in lines if f"<{name}>" in line["template"]]
                for name in expected
            }
            return all(found.values()) and found

        assert wait_for(levels) == {name: [level] for name, level in expected.items()}

"""What the code that calls an async target does with it. Python itself does not ask: its own calls always make a coroutine."""

from __future__ import annotations

TYPE_CHECKING = False

if TYPE_CHECKING:
    from dis import Instruction
    from types import CodeType, FrameType
    from typing import Any


def passes_to_asyncio(frame: FrameType) -> bool:
    """Whether the frame is at a call whose value goes to a function of asyncio, as in asyncio.run(main())."""
    if not {"run", "run_until_complete"} & {*frame.f_code.co_names, *frame.f_code.co_varnames}:
        return False
    import dis

    code = [each for each in dis.get_instructions(frame.f_code) if each.opname != "CACHE"]
    call = next((place for place, each in enumerate(code) if each.offset == frame.f_lasti), len(code))
    after = (each.opname for each in code[call + 1 :] if not each.opname.startswith(("LOAD_", "KW_NAMES", "PRECALL")))  # other arguments
    if not next(after, "").startswith("CALL"):
        return False
    pushed = 0
    while pushed != 1 and call >= 0:  # back to where the function of that call was loaded
        pushed += dis.stack_effect(code[call].opcode, code[call].arg, jump=False)
        call -= 1
    module = getattr(_loaded(frame, code[: call + 1]), "__module__", None) or ""
    return module.partition(".")[0] in ("asyncio", "uvloop")


def _loaded(frame: FrameType, code: list[Instruction]) -> Any:
    """What the last instructions have put on the stack: a name, or an attribute of one."""
    attributes: list[str] = []
    while code:
        last = code.pop()
        if last.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            attributes.append(last.argval)
        elif last.opname != "PUSH_NULL":
            found = {**frame.f_globals, **frame.f_locals}.get(last.argval) if isinstance(last.argval, str) else None
            while attributes:
                found = getattr(found, attributes.pop(), None)
            return found
    return None


def is_sync_caller(frame: FrameType | None, call: CodeType) -> bool:
    """Whether the function that the code calls is not async, although an event loop runs: so it cannot await anything."""
    while frame is not None and not frame.f_code.co_flags & 0x280:  # inspect.CO_COROUTINE | CO_ASYNC_GENERATOR
        if frame.f_code is call:
            return True
        frame = frame.f_back
    return False

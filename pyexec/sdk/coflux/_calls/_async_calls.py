"""Inspects the call site of an async target to decide whether it expects a coroutine or a value."""

from __future__ import annotations

TYPE_CHECKING = False

if TYPE_CHECKING:
    from dis import Instruction
    from types import CodeType, FrameType
    from typing import Any


def passes_to_asyncio(frame: FrameType) -> bool:
    """Reports whether the current call's result is passed to asyncio, as in asyncio.run(main())."""
    if not {"run", "run_until_complete"} & {*frame.f_code.co_names, *frame.f_code.co_varnames}:
        return False
    loads = receiver_loads(instructions(frame.f_code), frame.f_lasti)
    receiver = evaluate({**frame.f_globals, **frame.f_locals}, loads)
    return (getattr(receiver, "__module__", None) or "").partition(".")[0] in ("asyncio", "uvloop")


def instructions(code: CodeType) -> list[Instruction]:
    import dis

    return [
        instruction for instruction in dis.get_instructions(code) if instruction.opname != "CACHE"
    ]


def receiver_loads(code: list[Instruction], offset: int) -> list[Instruction]:
    """Returns the code up to the load of the function that gets the result of the call at offset.

    It is empty if the result is not passed to a function.
    """
    import dis

    call = sum(instruction.offset <= offset for instruction in code) - 1
    # Skip the instructions that load the outer call's other arguments.
    following_ops = (
        instruction.opname
        for instruction in code[call + 1 :]
        if not instruction.opname.startswith(("LOAD_", "KW_NAMES", "PRECALL"))
    )
    if not next(following_ops, "").startswith("CALL"):
        return []
    pushed = 0
    # Walk back to where the outer call's function was loaded.
    while pushed != 1 and call >= 0:
        pushed += dis.stack_effect(code[call].opcode, code[call].arg, jump=False)
        call -= 1
    return code[: call + 1]


def evaluate(names: dict[str, Any], code: list[Instruction]) -> Any:
    """Evaluates the name or attribute that the last instructions pushed onto the stack."""
    attributes: list[str] = []
    while code:
        last = code.pop()
        if last.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            attributes.append(last.argval)
        elif last.opname != "PUSH_NULL":
            value = names.get(last.argval) if isinstance(last.argval, str) else None
            while attributes:
                value = getattr(value, attributes.pop(), None)
            return value
    return None


def is_sync_caller(frame: FrameType | None, call: CodeType) -> bool:
    """Reports whether no async function is on the stack between frame and the frame of `call`."""
    # inspect.CO_COROUTINE | CO_ASYNC_GENERATOR.
    while frame is not None and not frame.f_code.co_flags & 0x280:
        if frame.f_code is call:
            return True
        frame = frame.f_back
    return False

"""Values with parts, and expired values, in the data of format 5 and later. This file never changes."""

from coflux import task, workflow
from journal import pause
from replay import effect

WEIGHTS = bytes(range(251)) * 5_000  # stored as a part


class Model:
    """Is pickled, unlike a dataclass."""

    def __init__(self, name: str, weights: bytes) -> None:
        self.name, self.weights = name, weights


class Optimizer:
    def __init__(self, model: Model) -> None:
        self.model = model


@task(cache=True)
def build(name: str) -> tuple[Model, Optimizer]:
    effect(f"parts built {name}")
    model = Model(name, WEIGHTS)
    return model, Optimizer(model)


@task()
def fit(moment: str, model: Model, optimizer: Optimizer) -> bool:
    effect(f"parts fitted {moment}")
    return optimizer.model is model and model.weights == WEIGHTS


@workflow()
def export(name: str) -> Model:
    return build(name)[0]


@workflow(durable=True, strict=True)
def tune() -> list[bool]:
    """Has passed on two objects that refer to each other, and that share a part with other runs."""
    model, optimizer = build("tuned")
    before = fit("before", model, optimizer)
    pause()
    return [before, fit("after", model, optimizer)]


@task(cache=True)
def render(name: str) -> str:
    effect(f"rendered {name}")
    return name * 20_000


@task()
def measure(text: str) -> int:
    print("measured", len(text))
    return len(text)


@workflow()
def expiring(name: str) -> str:
    """Its large values expire a second after it has finished."""
    text = render(name)
    measure(text)
    return text

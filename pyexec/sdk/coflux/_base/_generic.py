"""Generic classes without the typing module, which is slow to import."""

from __future__ import annotations

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any, ParamSpec, TypeVar
    from typing import Generic as Generic

    from typing_extensions import TypeVar as TypeVarWithDefault

    P = ParamSpec("P")
    T = TypeVar("T")
    T_co = TypeVar("T_co", covariant=True)
    D = TypeVar("D")
    C = TypeVarWithDefault("C", default=Any)
else:
    P = T = T_co = D = C = None

    class Generic:
        """Input[Model] is an alias that records Model, as do the instances that it creates."""

        def __class_getitem__(cls, item):
            return type(list[int])(cls, item if isinstance(item, tuple) else (item,))

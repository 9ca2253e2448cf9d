"""Stored objects are migrated when their class has changed."""

import contextlib
import importlib.util
import io
import itertools
import sys
import tempfile
import types
import unittest
import weakref
from unittest import mock

import wire_values

from coflux import _checkpoints, _failures
from coflux._calls import _identity
from coflux._errors import ClassChanged
from coflux._serialization import _class_fields, _fragments, _migrated_calls, _migration, _origins
from coflux._values import _codec

# The first lines of each kind of class.
KINDS = {
    "dataclass": "@dataclass(unsafe_hash=True)\nclass Price:",
    "slots": "@dataclass(unsafe_hash=True, slots=True)\nclass Price:",
    "frozen slots": "@dataclass(frozen=True, slots=True)\nclass Price:",
    "named tuple": "class Price(NamedTuple):",
}
if importlib.util.find_spec("attrs"):
    KINDS["attrs"] = "import attrs\n@attrs.frozen(cache_hash=True)\nclass Price:"
    KINDS["attrs without slots"] = "import attrs\n@attrs.frozen(slots=False)\nclass Price:"
if importlib.util.find_spec("pydantic"):
    KINDS["pydantic"] = "import pydantic\nclass Price(pydantic.BaseModel, frozen=True):"
    KINDS["pydantic dataclass"] = (
        "import pydantic\n@pydantic.dataclasses.dataclass(frozen=True)\nclass Price:"
    )

OLD = "net: int; tax: int"
HOOK = "\n def __post_init__(self):\n  "
SEEN = "seen: list = field(default_factory=list)"


class Case(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.addCleanup(sys.modules.pop, "prices", None)
        self.directory = directory.name

    def define(self, kind, body):
        """Replaces the module, and returns its class."""
        module = sys.modules["prices"] = types.ModuleType("prices")
        imports = "import uuid\nfrom dataclasses import *\nfrom typing import *"
        exec(f"{imports}\n{KINDS.get(kind, kind)}\n {body}", vars(module))
        return getattr(module, "Price", None)

    def store(self, value, **options):
        return wire_values.serialize(value, self.directory, **options)

    def stored_price(self, kind, **options):
        return self.store(self.define(kind, OLD)(net=100, tax=19), **options)

    def key(self, value):
        return self.store(value, keyed=True, canonical=True)["canonical"]

    def assert_refused(self, stored, pattern):
        with self.assertRaisesRegex(ClassChanged, pattern):
            _codec.deserialize(stored)

    def assert_warns(self, stored, pattern):
        _migration._warnings.clear()
        with contextlib.redirect_stderr(io.StringIO()) as output:
            value = _codec.deserialize(stored)
        self.assertRegex(output.getvalue(), pattern)
        return value

    def assert_not_migrated(self, stored):
        with mock.patch.object(_migration, "Migrator", None):
            return _codec.deserialize(stored)


class AnyFormat:
    """Tests for pickles with and without a header."""

    def test_key_survives_new_order_removal_and_kind(self):
        kinds = [kind for kind in KINDS if kind != "named tuple"]
        changes = [(kind, kind, "net: int") for kind in kinds]
        changes += [(old, new, "net: int = 0; tax: int = 0") for old in kinds for new in kinds]
        for old, new, body in changes:
            if old != new and not {old, new} <= {"dataclass", "slots", "pydantic"}:
                continue
            with self.subTest(old=old, new=new, body=body):
                prices = [self.define(old, "tax: int; net: int")(net=100, tax=19)]
                stored, key = self.store(prices), self.key(prices)
                self.define(new, body)
                got = _codec.deserialize(stored)
                self.assertEqual((got[0].net, self.key(got)), (100, key))

    def test_placeholder_of_computed_field(self):
        hooks = {
            "dataclass": "self.total = self.net",
            "frozen slots": "object.__setattr__(self, 'total', self.net)",
        }
        defaults = ("None", "field(init=False)", "field(init=False, default=0)")
        for (kind, hook), default in itertools.product(hooks.items(), defaults):
            with self.subTest(kind=kind, default=default):
                stored = self.stored_price(kind)
                self.define(kind, f"{OLD}; total: int = {default}{HOOK}{hook}")
                self.assert_refused(stored, "computes the field 'total'")

    def test_adjusted_default_warns(self):
        stored = self.stored_price("dataclass")
        self.define("dataclass", f"{OLD}; unit: str = 'EUR'{HOOK}self.unit = self.unit.upper()")
        _migration._warnings.clear()
        with contextlib.redirect_stderr(io.StringIO()) as output:
            self.assertEqual(_codec.deserialize(stored).unit, "EUR")
        self.assertIn("adjusts its new field 'unit'", output.getvalue())

    def test_unchanged_class_that_sometimes_computes_a_field(self):
        for hook in (
            "if self.net: self.a = 1",
            "if not self.net: return\n  self.a = 1",
            "try: self.a = 1 / self.net\n  except Exception: pass",
        ):
            kind = self.define(
                "dataclass", f"{OLD}; a: int = field(init=False, default=0){HOOK}{hook}"
            )
            self.assertEqual(self.assert_not_migrated(self.store(kind(0, 0))).a, 0)

    def test_cache_key_covers_new_fields(self):
        options = {"keyed": True, "canonical": True, "is_call": True}
        paths = types.SimpleNamespace(occur_in=lambda _: False)

        def call(price, is_recorded, params=True):
            argument = self.store(price, paths=paths, **options)
            call = {"arguments": [argument], "cache": {"params": params}}
            _migrated_calls.separate_cache_key(call, is_recorded, True)
            return call["arguments"][0]["canonical"], call["cache"].get("version")

        for kind in KINDS:
            with self.subTest(kind):
                stored, keys = self.stored_price(kind), set()
                former = self.key(_codec.deserialize(stored))
                for default in (20, 30, 30):
                    self.define(kind, f"{OLD}; vat: int = {default}")
                    price = _codec.deserialize(stored)
                    keys |= {call(price, True), call(price, False)}
                    self.assertEqual(call(price, True)[0], former)
                    self.assertEqual(call(price, True, [1]), (former, None))
                    from_client = self.store(price, **options)["canonical"]
                    self.assertEqual(from_client, call(price, False)[0])
                self.assertEqual(len(keys), 4)


class Migration(Case, AnyFormat):
    def test_removed_field_does_not_hide_a_class_attribute(self):
        stored = self.stored_price("dataclass")
        key = self.key(_codec.deserialize(stored))
        for tax in ("tax: ClassVar[int] = 7", "tax = functools.cached_property(lambda _: 7)"):
            self.define("import functools\n" + KINDS["dataclass"], "net: int; " + tax)
            got = _codec.deserialize(stored)
            self.assertEqual((self.key(got), got.tax), (key, 7))

    @unittest.skipUnless("pydantic" in KINDS, "needs pydantic")
    def test_validated_default(self):
        body = OLD + "; a: int = pydantic.Field(%r, validate_default=True)"
        for kind in ("pydantic", "pydantic dataclass"):
            stored = self.stored_price(kind)
            self.define(kind, body % "3")
            self.assertEqual(_codec.deserialize(stored).a, 3)
            self.define(kind, body % "x")
            self.assert_refused(stored, "'a', whose default fails validation")

    @unittest.skipUnless("pydantic" in KINDS, "needs pydantic")
    def test_empty_generic_model(self):
        model = "import pydantic\nT = TypeVar('T')\nclass Price(pydantic.BaseModel, Generic[T]):"
        price = self.define(model, "net: T")[int].model_construct()
        self.assertEqual(vars(self.assert_not_migrated(self.store(price))), {})

    def test_fields_match_by_name_and_keys_stay(self):
        changes = {
            OLD + "; discount: int = 5": {"net": 100, "tax": 19},
            "discount: int = 5; net: int = 0; tax: int = 0": {"net": 100, "tax": 19},
            "tax: int; net: int": {"net": 100, "tax": 19},
            "tax: int": {"tax": 19},
        }
        for kind, (body, fields) in itertools.product(KINDS, changes.items()):
            with self.subTest(kind=kind, body=body):
                price = self.define(kind, OLD)(net=100, tax=19)
                stored = self.store([price, {price: 1}, {price}])
                key = self.key(_codec.deserialize(stored))
                want = self.define(kind, body)(**fields)
                got = _codec.deserialize(stored)
                self.assertEqual(got, [want, {want: 1}, {want}])
                self.assertEqual(self.key(got), key)
                self.assertEqual(self.assert_not_migrated(self.store(got)), got)

    def test_kind_of_class_changes(self):
        for old, new in itertools.permutations(KINDS, 2):
            with self.subTest(old=old, new=new):
                stored = self.stored_price(old)
                want = self.define(new, "tax: int; net: int")(net=100, tax=19)
                if new == "named tuple":
                    self.assert_refused(stored, "has become a named tuple")
                else:
                    self.assertEqual(_codec.deserialize(stored), want)

    def test_field_without_default(self):
        for kind in KINDS:
            with self.subTest(kind):
                stored = self.stored_price(kind)
                self.define(kind, "discount: int; " + OLD)
                self.assert_refused(stored, "prices.Price .*'discount'.* Give 'discount' a default")
                self.define(kind, "net: int; vat: int")
                self.assert_refused(stored, "'vat' in place of the stored 'tax'")

    def test_replaced_field_with_default(self):
        for kind in KINDS:
            for body in ("net: int; vat: int = 0", "vat: int = 0; net: int = 0"):
                with self.subTest(kind=kind, body=body):
                    stored = self.stored_price(kind)
                    self.define(kind, body)
                    self.assert_refused(stored, "'vat' in place of the stored 'tax'")
                    self.define(kind, body + "; tax: int = 0")
                    price = _codec.deserialize(stored)
                    self.assertEqual((price.net, price.tax, price.vat), (100, 19, 0))

    def test_setstate_allows_an_unrelated_new_field(self):
        stored = self.stored_price("dataclass")
        hook = (
            "\n def __setstate__(self, state): self.__init__(state.get('unit', ''), state['net'])"
        )
        price = self.define("dataclass", "unit: str = ''; net: int = 0" + hook)
        self.assertEqual(_codec.deserialize(stored), price("", 100))

    def test_renamed_class(self):
        stored = self.stored_price("named tuple")
        self.define("class Cost(NamedTuple):", "tax: int; net: int")
        self.assert_refused(stored, "prices.Price no longer exists")
        self.define("class Cost(NamedTuple):", "tax: int; net: int\nPrice = Cost")
        self.assertEqual(_codec.deserialize(stored), (19, 100))

    def test_cycles_and_factories(self):
        kind = self.define("slots", "other: object")
        first = kind(kind(None))
        first.other.other = first
        stored = self.store(first)
        self.define("slots", "other: object; " + SEEN)
        got = _codec.deserialize(stored)
        self.assertIs(got.other.other, got)
        self.assertIsNot(got.seen, got.other.seen)

    def test_first_field(self):
        for kind in KINDS:
            with self.subTest(kind):
                stored = self.store(self.define(kind, "pass")())
                self.define(kind, "net: int = 1")
                self.assertEqual(_codec.deserialize(stored).net, 1)

    def test_computed_field(self):
        stored, body = self.stored_price("dataclass"), OLD + "; total: int = field(init=False)"
        self.define("dataclass", body)
        self.assertFalse(hasattr(_codec.deserialize(stored), "total"))
        self.define("dataclass", body + "\n def __post_init__(self): self.total = self.net")
        self.assert_refused(stored, "'total'")

    def test_field_that_construction_may_set(self):
        dataclass = "@dataclass\nclass Price:"
        hooks = [
            (dataclass, "def __post_init__(self):"),
            ("frozen slots", "def __post_init__(self):"),
        ]
        hooks += [(dataclass.replace("\n", "(init=False)\n"), "def __init__(self, net, tax):")]
        if "attrs" in KINDS:
            hooks += [("attrs", "def __attrs_post_init__(self):")]
        if "pydantic" in KINDS:
            hooks += [
                ("pydantic", f"def {name}(self, *a):") for name in ("__init__", "model_post_init")
            ]
            validator = (
                "@pydantic.model_validator(mode='{}')\n @classmethod\n def check(cls, self{}):"
            )
            hooks += [
                ("pydantic", validator.format(*m)) for m in (("before", ""), ("wrap", ", handler"))
            ]
        sets = (
            "other = self; other.total = self.net",
            "super().__setattr__('total', 1)",
            "self.__dict__['total'] = 1",
            "vars(self).update(total=self.net)",
            "[object.__setattr__(self, name, 1) for name in ('tax', 'total')]",
            "self.fill()\n def fill(this): this.total += 1",
            "fill(self)\ndef fill(price): price.total = 1",
            "Sum.fill(self)\nclass Sum:\n @staticmethod\n def fill(price): price.total = 1",
            "import prices; prices.fill(self)\ndef fill(price): price.total = 1",
        )
        keeps = ("assert self.total >= 0", "print(self.net)", "self.net = abs(self.total)")
        for (kind, hook), body in itertools.product(hooks, sets + keeps):
            with self.subTest(kind=kind, hook=hook, body=body):
                stored = self.stored_price(kind if kind in KINDS else "dataclass")
                self.define(kind, f"{OLD}; total: int = 0\n {hook}\n  {body}")
                if body in sets:
                    self.assert_refused(stored, "computes the field 'total'")
                else:
                    self.assertEqual(_codec.deserialize(stored).total, 0)

    def test_mutable_default_that_construction_may_change(self):
        changes = ("self.seen.append(1)", "self.seen[:] = [1]", "fill(self.seen)", "a = self.seen")
        keeps = (
            "assert len(self.seen) < 5",
            "if self.seen: pass",
            "assert isinstance(self.seen, list) and not self.seen.count(1), f'{self.seen}'",
            "print(', '.join(self.seen))",
            "assert self.seen is not None and 1 not in self.seen and self.seen != self",
            "for item in self.seen: print(item)",
        )
        for body in changes + keeps:
            with self.subTest(body):
                stored = self.stored_price("dataclass")
                self.define("dataclass", f"{OLD}; {SEEN}{HOOK}{body}")
                if body in changes:
                    self.assert_refused(stored, "computes the field 'seen'")
                else:
                    self.assertEqual(_codec.deserialize(stored).seen, [])

    def test_computed_attribute_names_warn(self):
        for body, warns in {
            "for f in fields(self): setattr(self, f.name, 1)": True,
            "for name in NAMES: setattr(self, name, 1)": True,
            "setattr(self, f'a_{self.net}', 1)": True,
            "setattr(self, 'net', self.net * 2)": False,
            "object.__setattr__(self, '_cache', None)": False,
        }.items():
            with self.subTest(body):
                stored = self.stored_price("dataclass")
                self.define("dataclass", f"{OLD}; a: int = 0{HOOK}{body}")
                _migration._warnings.clear()
                with contextlib.redirect_stderr(io.StringIO()) as output:
                    self.assertEqual(_codec.deserialize(stored).a, 0)
                self.assertEqual("may set its new field 'a'" in output.getvalue(), warns)

    @unittest.skipUnless(importlib.util.find_spec("msgspec"), "needs msgspec")
    def test_struct(self):
        kinds = [f"import msgspec\nclass Price(msgspec.Struct{x}):" for x in ("", ", kw_only=True")]
        bodies = ("tax: int; net: int", "net: int; discount: int = 0; tax: int = 0", "tax: int")
        for old, new, body in itertools.product(kinds, [*kinds, "dataclass"], bodies):
            with self.subTest(old=old, new=new, body=body):
                key = self.key(_codec.deserialize(stored := self.stored_price(old)))
                self.define(new, body)
                got = _codec.deserialize(stored)
                self.assertEqual((getattr(got, "net", 100), got.tax, self.key(got)), (100, 19, key))
        storage = types.SimpleNamespace(allows_layouts=lambda: True)
        options = {"keyed": True, "canonical": True, "is_call": True, "storage": storage}
        prices = (self.define(kinds[0], body)(100, 19) for body in (OLD, bodies[0]))
        self.assertEqual(len({self.store(price, **options)["canonical"] for price in prices}), 2)
        stored = self.stored_price(kinds[0])
        for body in (OLD + "; vat: int", "net: int; vat: int = 0"):
            self.define(kinds[0], body)
            self.assert_refused(stored, "'vat'")

    def test_renumbered_enum(self):
        def define(base, names):
            members = "; ".join(f"{name} = enum.auto()" for name in names.split())
            return self.define(f"import enum\nclass Price(enum.{base}):", members)

        def by_value(member, protocol):
            return type(member), (member.value,)

        def by_name(member, protocol):  # as in Python 3.11.2
            return getattr, (type(member), member.name)

        for base, wrap, reduce in itertools.product(
            ("Enum", "IntEnum", "Flag"), (lambda m: m, lambda m: [m]), (by_value, by_name)
        ):
            original = define(base, "NEW PAID SENT")
            original.__reduce_ex__ = reduce
            stored = self.store(wrap(original.PAID))
            for names, want in {
                "NEW PAID SENT LOST": "PAID",
                "NEW SETTLED SENT": "SETTLED",
                "NEW CANCELLED PAID SENT": "PAID" if reduce is by_name else None,
                "NEW CANCELLED SETTLED SENT": None,
                "NEW SENT": None,
                "NEW": None,
            }.items():
                with self.subTest(base=base, names=names, reduce=reduce.__name__):
                    kind = define(base, names)
                    if want:
                        self.assertEqual(_codec.deserialize(stored), wrap(kind[want]))
                    else:
                        self.assert_refused(stored, "PAID no longer has the stored value 2")

    def test_plain_slots(self):
        def define(slots, parameters, body):
            init = f"def __init__(self, net, {parameters}):\n  self.net = net\n  {body}"
            return self.define("class Price:", f"__slots__ = {slots.split()}\n {init}")

        stored = self.store(define("net old unset", "", "self.old = 1")(100))
        define(
            "tax net old unset lazy a b", "rate=19", "self.tax = rate; self.a = None; self.b = 0"
        )
        got = _codec.deserialize(stored)
        self.assertEqual((got.net, got.tax, got.a, got.b), (100, 19, None, 0))
        self.assertFalse(hasattr(got, "lazy"))
        for body in (
            "self.tax = tax or []",
            "tax += 1; self.tax = tax",
            "self.tax = net or tax",
            "if net: self.tax = tax",
        ):
            define("net tax", "tax=0", body)
            self.assert_refused(stored, "'tax'")

    def test_own_pickling_is_left_alone(self):
        stored = self.stored_price("dataclass")
        self.define("dataclass", "vat: int\n def __setstate__(self, s): self.vat = s['tax']")
        self.assertEqual(vars(self.assert_not_migrated(stored)), {"vat": 19})

    def test_object_in_an_exception(self):
        packed = _failures.pack(ValueError(self.define("named tuple", OLD)(100, 19)))
        self.define("named tuple", "tax: int; net: int")
        self.assertEqual(_failures.unpack(packed, "")[0][0].net, 100)
        self.define("named tuple", "discount: int; " + OLD)
        with contextlib.redirect_stderr(io.StringIO()) as output:
            self.assertEqual(_failures.unpack(packed, "message"), (("message",), {}))
        self.assertIn("'discount'", output.getvalue())

    def test_arguments(self):
        storage = types.SimpleNamespace(allows_layouts=lambda: True)
        for kind in KINDS:
            with self.subTest(kind):
                price = self.define(kind, OLD)(net=100, tax=19)
                stored, key = self.store(price, keyed=True, storage=storage), self.key(price)
                want = self.define(kind, "tax: int; net: int; a: int = 0")(net=100, tax=19)
                got = _codec.deserialize(stored)
                self.assertEqual((got, self.key(got)), (want, key))

    def test_metaclass_that_raises(self):
        meta = "class Meta(type):\n def __getattr__(cls, name): raise KeyError(name)\n"
        kind = self.define(meta + "class Price(metaclass=Meta):", "pass")
        self.assertEqual(_class_fields.header([kind]), b"")

    def test_incomplete_object_of_unchanged_class(self):
        price = self.define("dataclass", OLD)(100, 19)
        del price.tax
        self.assertEqual(vars(self.assert_not_migrated(self.store(price))), {"net": 100})

    @unittest.skipUnless("pydantic" in KINDS, "needs pydantic")
    def test_generic_model_with_extra_and_private_attributes(self):
        model = (
            "import pydantic\nT = TypeVar('T')\n"
            "class Price(pydantic.BaseModel, Generic[T], extra='allow'):"
        )
        price = self.define(model, "net: T")[int](net=100, tax=19, note="a")
        stored, key = self.store(price), self.key(price)
        kind = self.define(model, "net: T; tax: int; tags: list = []; _hits: int = 0")
        got = _codec.deserialize(stored)
        self.assertEqual(got, kind[int](net=100, tax=19, note="a"))
        self.assertEqual(self.key(got), key)
        self.assertIsNot(got.tags, _codec.deserialize(stored).tags)

    @unittest.skipUnless("attrs" in KINDS, "needs attrs")
    def test_attrs_factory_and_converter(self):
        stored = self.stored_price("attrs")
        default = "attrs.Factory(lambda p: p.net + p.tax, takes_self=True)"
        self.define("attrs", f"{OLD}; total: str = attrs.field(default={default}, converter=str)")
        self.assertEqual(_codec.deserialize(stored).total, "119")


class Keys(Case):
    def test_key_follows_modifications_but_not_random_defaults(self):
        kind = self.define("dataclass", OLD)
        stored, keys = self.store(kind(100, 19)), [self.key(kind(net, 19)) for net in (100, 101)]
        self.define("dataclass", f"{OLD}; {SEEN}; id: object = field(default_factory=uuid.uuid4)")
        got = _codec.deserialize(stored)
        self.assertEqual(self.key(got), keys[0])
        got.net += 1
        self.assertEqual(self.key(got), keys[1])
        got.seen.append(1)
        self.assertNotIn(self.key(got), keys)

    def test_key_survives_a_checkpoint_and_another_change(self):
        for kind in KINDS:
            with self.subTest(kind):
                stored = self.stored_price(kind)
                key = self.key([_codec.deserialize(stored)])
                self.define(kind, OLD + "; discount: int = 0")
                checkpoint = self.store(
                    _origins.attach([_codec.deserialize(stored)], _fragments.Pickler)
                )
                self.assertEqual(self.key(_codec.deserialize(checkpoint)), key)
                self.define(kind, "tax: int; discount: int = 0")
                self.assertEqual(self.key(_codec.deserialize(checkpoint)), key)
                self.define(kind, "tax: int; net: int; discount: int = 0; unit: str = ''")
                self.assertEqual(self.key(_codec.deserialize(checkpoint)), key)

    def test_older_versions_read_a_checkpoint(self):
        stored = self.stored_price("dataclass")
        want = self.define("dataclass", f"{OLD}; {SEEN}")(100, 19)
        checkpoint = self.store(_origins.attach(_codec.deserialize(stored), _fragments.Pickler))
        with mock.patch.dict(vars(_checkpoints)), mock.patch.dict(sys.modules):
            del _checkpoints._with_origins
            sys.modules[_origins.__name__] = None
            self.assertEqual(_codec.deserialize(checkpoint), want)

    def test_cache_key_covers_the_names_of_positional_fields(self):
        storage = types.SimpleNamespace(allows_layouts=lambda: True)
        options = {"keyed": True, "canonical": True, "is_call": True, "storage": storage}
        for kind in ("frozen slots", "named tuple"):
            first, swapped = (
                self.store([self.define(kind, body)(100, 0)], **options)
                for body in (OLD, "tax: int; net: int")
            )
            self.assertNotEqual(first["canonical"], swapped["canonical"])
            self.assertEqual(_identity.hash_arguments([first]), _identity.hash_arguments([swapped]))

    def test_workflow_that_may_have_a_cache(self):
        call = {"type": "workflow", "arguments": [{"canonical": "old names", "migrated": "new"}]}
        _migrated_calls.separate_cache_key(call, True, True)
        self.assertEqual(call["arguments"], [{"canonical": "old migrated-new"}])

    def test_only_unused_objects_are_forgotten(self):
        stored = self.stored_price("dataclass")
        self.define("dataclass", f"{OLD}; {SEEN}")
        kept, dropped = _codec.deserialize(stored), weakref.ref(_codec.deserialize(stored))
        key = self.key(kept)
        _origins._prune()
        self.assertEqual((dropped(), self.key(kept)), (None, key))


class WithoutHeader(Case, AnyFormat):
    def store(self, value, **options):
        with mock.patch.object(_class_fields, "header", return_value=b""):
            return super().store(value, **options)

    def test_unchanged_appended_and_required_fields(self):
        for kind in KINDS:
            with self.subTest(kind):
                stored = self.stored_price(kind)
                key = self.key(self.assert_not_migrated(stored))
                want = self.define(kind, OLD + "; discount: int = 5")(net=100, tax=19)
                got = _codec.deserialize(stored)
                self.assertEqual((got, self.key(got)), (want, key))
                self.define(kind, "discount: int; " + OLD)
                if kind in ("frozen slots", "named tuple"):
                    self.assert_refused(stored, "prices.Price .*discount")
                else:
                    self.assertEqual(self.assert_warns(stored, "'discount'.* stays unset").tax, 19)

    @unittest.skipUnless("pydantic" in KINDS, "needs pydantic")
    def test_model_without_a_required_field(self):
        price = self.define("pydantic", OLD).model_construct(net=100)
        got = self.assert_warns(self.store(price), "'tax'.* stays unset")
        options = {"keyed": True, "canonical": True, "is_call": True}
        self.assertEqual(got, price)
        self.assertEqual(*(self.store(p, **options)["canonical"] for p in (got, price)))

    def test_names_come_from_the_json(self):
        stored = self.stored_price("frozen slots")
        for body in ("tax: int; net: int", "tax: int", "a: int = 0; net: int = 0; tax: int = 0"):
            self.define("frozen slots", body)
            self.assertEqual(_codec.deserialize(stored).tax, 19)
        self.define("frozen slots", "net: int; vat: int")
        self.assert_refused(stored, "'vat' in place of the stored 'tax'")
        self.define("frozen slots", "net: int; discount: int = 0; unit: str = ''")
        self.assert_refused(stored, "'discount', 'unit' in place of the stored 'tax'")

    def test_positions_are_not_guessed(self):
        stored = self.stored_price("frozen slots", keyed=True)
        for body in ("tax: int", "a: int = 0; net: int = 0; tax: int = 0"):
            self.define("frozen slots", body)
            self.assert_refused(stored, "stored 2 without their names")

    def test_each_object_is_checked(self):
        kind = self.define("dataclass", f"{OLD}; {SEEN}")
        prices = [kind(1, 2), kind(3, 4)]
        del prices[1].seen
        self.assertEqual(_codec.deserialize(self.store(prices))[1].seen, [])

"""Describes an API as facts on which users can depend. A change breaks them if a fact is gone.

A snapshot maps a heading, such as `struct seedlog::Broker`, to the facts about that item. An
addition removes no fact, except where one fact lists all fields, variants or required items.
"""

import re
from collections import defaultdict

from exports import Exports
from syntax import Printer, UnknownForm, joined, qualifiers

KEYWORDS = {"module": "mod", "function": "fn", "constant": "const", "type_alias": "type"}
# Stable Rust cannot name these traits.
UNSTABLE_TRAITS = {"Freeze", "UnsafeUnpin", "TrivialClone"}
PRELUDE = """Arc AsRef BTreeMap BTreeSet Box Clone Copy Debug Default Display Duration Eq Fn FnMut
    FnOnce From Hash Into IntoIterator Iterator Option Ord PartialEq PartialOrd RefUnwindSafe Send
    Sized String StructuralPartialEq Sync Unpin UnwindSafe Vec""".split()
# The traits of a type share one line of the file, and each is a fact.
IMPLEMENTS = "implements "
INDENT = "    "


def describe(documents, released=()):
    """Returns the snapshot of some crates. An item keeps the name that it has in `released`."""
    return Description(Exports(documents), released).snapshot()


def heading(item, path):
    return f"{KEYWORDS.get(item.kind, item.kind)} {path}"


class Description:
    def __init__(self, exports, released):
        self.exports = exports
        self.released = released
        self.pending = list(exports.roots.values())

    def snapshot(self):
        snapshot = defaultdict(set)
        seen = set()
        while self.pending:
            item = self.pending.pop()
            if item not in seen:
                seen.add(item)
                for path in self.names(item):
                    snapshot[heading(item, path)].update(self.facts(item, path))
        return dict(snapshot)

    def names(self, item):
        """Returns the name of an item, or several if released items were merged into it."""
        paths = sorted(self.exports.paths[item], key=lambda path: rank(item, path))
        if not paths:
            # Users cannot name it, but they can get one from another item.
            crates = dict.fromkeys([item.crate, *self.exports.roots])
            paths = [f"{crate}::_::{item.name}" for crate in crates]
            return self.released_among(item, paths)[:1] or paths[:1]
        unnamed = [f"{item.crate}::_::{item.name}"]
        return self.released_among(item, paths) or self.released_among(item, unnamed) or paths[:1]

    def released_among(self, item, paths):
        return [path for path in paths if heading(item, path) in self.released]

    def name_of(self, item, crate):
        """Returns the name of an item as the snapshot of a crate prints it."""
        item = self.exports.resolve(item)
        if not item.is_local:
            return external_name(item.summary["path"])
        is_private_alias = item.kind == "type_alias" and not self.exports.paths[item]
        if is_private_alias and not item.inner["generics"]["params"]:
            # rustdoc expands a private alias, but not that of an unstable crate.
            return self.printer(item, crate).type(item.inner["type"])
        self.pending.append(item)
        name = max(self.names(item), key=lambda path: path.startswith(f"{crate}::"))
        return "crate" + name.removeprefix(crate) if name.startswith(f"{crate}::") else name

    def printer(self, item, crate):
        return Printer(lambda used: self.name_of(item.at(used["id"]), crate))

    def facts(self, item, path):
        crate = path.split("::")[0]
        printer = self.printer(item, crate)
        match item.kind:
            case "module":
                yield from self.module_facts(item, path, crate)
            # Users can neither build nor match a type that they cannot name.
            case "struct" if not self.exports.paths[item]:
                facts = field_facts(item, printer, "")
                yield from (fact for fact in facts if fact.startswith("field "))
            case "enum" if not self.exports.paths[item]:
                pass
            case "struct":
                yield from field_facts(item, printer, "")
            case "enum":
                yield from variant_facts(item, printer)
            case "trait":
                yield from trait_facts(item, printer)
            case "macro" | "variant":
                pass
            case _:
                yield from declaration(item, path.split("::")[-1], printer)
        if item.kind in ("struct", "enum", "trait") and self.exports.paths[item]:
            generics = item.inner["generics"]
            parameters = printer.parameters(generics) + printer.where(generics)
            yield f"generic {parameters}" if parameters else "not generic"
            for block in item.children("implementations" if item.kind == "trait" else "impls"):
                yield from impl_facts(block, item, printer)

    def module_facts(self, module, path, crate):
        """Lists the re-exports. Every other member has its own heading."""
        for (name, _), member in self.exports.members(module).items():
            target = self.name_of(member, crate)
            if not member.is_local or f"{path}::{name}" not in self.names(member):
                yield f"use {heading(member, target)} as {name}"


def rank(item, path):
    """Prefers the crate and the name of the definition, and then the path that is nearest to it."""
    parts = path.split("::")
    foreign = set(parts).difference(item.summary["path"])
    return parts[0] != item.crate, parts[-1] != item.name, len(foreign), len(parts), path


def external_name(path):
    """Leaves out the inner modules of the standard library, which change between its versions."""
    if path[0] not in ("std", "core", "alloc"):
        return "::".join(path)
    if path[-1] in PRELUDE or path[1:] == ["result", "Result"]:
        return path[-1]
    return f"std::{path[1]}::{path[-1]}"


def is_open(item):
    return "non_exhaustive" in item.json["attrs"]


def field_facts(item, printer, prefix):
    match item.inner["kind"]:
        case "unit" | "plain":
            fields = []
            shape = "unit"
            has_private = False
        case {"tuple": ids}:
            fields = [item.at(field) for field in ids if field is not None]
            shape = f"({joined('_' for _ in ids)})"
            has_private = None in ids
        case {"plain": named} | {"struct": named}:
            fields = [item.at(field) for field in named["fields"]]
            shape = f"{{ {joined(sorted(field.name for field in fields))} }}"
            has_private = named["has_stripped_fields"]
        case other:
            raise UnknownForm(other)
    if not has_private and not is_open(item):
        yield prefix + (shape if shape == "unit" else f"exhaustive {shape}")
    elif prefix:
        yield f"{prefix}{{ .. }}"
    for field in fields:
        yield f"{prefix}field {field.name}: {printer.type(field.inner)}"


def variant_facts(item, printer):
    variants = item.children("variants")
    if not is_open(item):
        # Their order decides casts and derived comparisons.
        yield f"exhaustive {{ {joined(variant.name for variant in variants)} }}"
    for variant in variants:
        yield from field_facts(variant, printer, f"variant {variant.name} ")
        if discriminant := variant.inner["discriminant"]:
            yield f"variant {variant.name} = {discriminant['value']}"


def has_default(member):
    key = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]
    return bool(member.inner[key])


def trait_facts(item, printer):
    members = item.children("items")
    required = sorted(member.name for member in members if not has_default(member))
    unsafe = "unsafe " if item.inner["is_unsafe"] else ""
    yield f"requires {unsafe}{{ {joined(required)} }}{printer.bounds(item.inner['bounds'])}"
    if item.inner["is_dyn_compatible"]:
        yield "dyn compatible"
    for member in members:
        yield from declaration(member, member.name, printer)


def impl_facts(block, owner, printer):
    inner = block.inner
    trait = inner["trait"]
    if inner["blanket_impl"] or inner["is_negative"]:
        return
    if trait and trait["path"].split("::")[-1] in UNSTABLE_TRAITS:
        return
    subject = printer.type(inner["for"])
    printer = Printer(printer.name_of, subject)
    parameters = printer.parameters(inner["generics"])
    where = printer.where(inner["generics"])
    is_plain = subject == printer.name_of({"id": owner.id}) and not parameters + where
    if not trait:
        prefix = "" if is_plain else f"impl{parameters} {subject}{where}: "
        for member in block.children("items"):
            yield from (prefix + fact for fact in declaration(member, member.name, printer))
        return
    name = printer.path(trait)
    types = [member for member in block.children("items") if member.kind == "assoc_type"]
    facts = sorted(fact for member in types for fact in declaration(member, member.name, printer))
    if is_plain and not facts and "," not in name:
        yield IMPLEMENTS + name
    else:
        yield f"impl{parameters} {name} for {subject}{where}{joined(facts, ' { ', ' }', '; ')}"


def declaration(item, name, printer):
    inner = item.inner
    match item.kind:
        case "function":
            signature = printer.parameters(inner["generics"]) + printer.signature(inner["sig"])
            where = printer.where(inner["generics"])
            yield f"{qualifiers(inner['header'])}fn {name}{signature}{where}"
            if inner["header"]["is_const"]:
                yield f"fn {name} is const"
        case "constant" | "assoc_const":
            yield f"const {name}: {printer.type(inner['type'])}"
        case "static":
            mutable = "mut " if inner["is_mutable"] else ""
            yield f"static {mutable}{name}: {printer.type(inner['type'])}"
        case "type_alias" | "assoc_type":
            bounds = printer.parameters(inner["generics"]) + printer.bounds(inner.get("bounds", []))
            where = printer.where(inner["generics"])
            yield f"type {name}{bounds}{printer.optional(' = ', inner['type'])}{where}"
        case other:
            raise UnknownForm(other)


def is_listed_at_target(fact: str, name: str, current: dict[str, set[str]]) -> bool:
    """rustdoc lists `impl Trait<A> for B` under `A` only while both types are in one crate."""
    found = re.fullmatch(r"impl (.+) for crate(::\S+)", fact)
    if not found:
        return False
    crate = name.split()[1].split("::")[0]
    targets = (current.get(f"{kind} {crate}{found[2]}", set()) for kind in ("struct", "enum"))
    return any(IMPLEMENTS + found[1] in facts for facts in targets)


def breaks(released, current):
    """Returns a message for each released item that has lost a fact."""
    messages = []
    for name, facts in sorted(released.items()):
        if name not in current:
            messages.append(f"{name} is no longer exported")
            continue
        missing = facts - current[name]
        if lost := {fact for fact in missing if not is_listed_at_target(fact, name, current)}:
            lines = [f"{name} has changed"]
            lines += [f"  - {fact}" for fact in sorted(lost)]
            lines += [f"  + {fact}" for fact in sorted(current[name] - facts)]
            messages.append("\n".join(lines))
    return messages


def to_texts(snapshot):
    """Returns the text of each crate's file."""
    files = defaultdict(list)
    for name in sorted(snapshot, key=lambda name: name.split()[::-1]):
        facts = sorted(snapshot[name])
        traits = [fact.removeprefix(IMPLEMENTS) for fact in facts if fact.startswith(IMPLEMENTS)]
        lines = [fact for fact in facts if not fact.startswith(IMPLEMENTS)]
        lines.append(joined(traits, IMPLEMENTS))
        crate = name.split()[1].split("::")[0]
        files[crate] += [name, *(INDENT + line for line in lines if line)]
    return {crate: "\n".join(lines) + "\n" for crate, lines in files.items()}


def from_texts(texts):
    snapshot = {}
    for line in "".join(texts).splitlines():
        if not line.startswith(INDENT):
            facts = snapshot.setdefault(line, set())
        elif line.startswith(INDENT + IMPLEMENTS):
            traits = line.removeprefix(INDENT + IMPLEMENTS).split(", ")
            facts.update(IMPLEMENTS + trait for trait in traits)
        else:
            facts.add(line.removeprefix(INDENT))
    return snapshot

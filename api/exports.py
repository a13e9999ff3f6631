"""Finds every path by which a user can name an item, across the crates of the workspace."""

from collections import defaultdict
from dataclasses import dataclass, field

from syntax import UnknownForm

# Items in different namespaces can have the same path.
NAMESPACES = {"function": "value", "constant": "value", "static": "value", "macro": "macro"}
# The items of these crates count only where another crate exposes them.
UNSTABLE_CRATES = {
    "seedlog_catalog",
    "seedlog_ptrace",
    "seedlog_scheduler",
    "seedlog_sim_commands",
    "seedlog_sim_judge",
    "seedlog_trial_text",
}


@dataclass(frozen=True, order=True)
class Item:
    crate: str
    id: int
    document: dict = field(compare=False, repr=False)

    @property
    def json(self):
        return self.document["index"][str(self.id)]

    @property
    def summary(self):
        return self.document["paths"][str(self.id)]

    @property
    def is_local(self):
        return self.document["index"].get(str(self.id), {}).get("crate_id") == 0

    @property
    def name(self):
        return self.json["name"]

    @property
    def kind(self):
        return next(iter(self.json["inner"])) if self.is_local else self.summary["kind"]

    @property
    def inner(self):
        return self.json["inner"][self.kind]

    @property
    def namespace(self):
        return NAMESPACES.get(self.kind, "type")

    def at(self, other_id):
        """Returns an item that this one refers to."""
        return Item(self.crate, other_id, self.document)

    def children(self, key):
        return [self.at(child) for child in self.inner[key]]


class Exports:
    def __init__(self, documents):
        self.roots = {}
        self.definitions = {}
        self.paths = defaultdict(list)
        for document in documents:
            crate = document["index"][str(document["root"])]["name"]
            root = Item(crate, document["root"], document)
            if crate not in UNSTABLE_CRATES:
                self.roots[crate] = root
            for item in map(root.at, map(int, document["paths"])):
                if item.is_local:
                    self.definitions[item.kind, *item.summary["path"]] = item
        for crate, root in self.roots.items():
            self.add_paths(root, crate, [])

    def resolve(self, item):
        """Follows an item to the crate that defines it, if that is in the workspace."""
        if item.is_local:
            return item
        return self.definitions.get((item.kind, *item.summary["path"]), item)

    def members(self, module, importers=()):
        """Returns the items of a module by name and namespace. A name shadows a glob import."""
        if not module.is_local or module in importers:
            raise UnknownForm(f"a glob re-export of {module.summary['path']}")
        named = {}
        imported = {}
        for child in module.children("variants" if module.kind == "enum" else "items"):
            if child.kind != "use":
                if child.kind != "module" or not child.inner["is_stripped"]:
                    named[child.name, child.namespace] = child
                continue
            target = self.resolve(child.at(child.inner["id"]))
            if child.inner["is_glob"]:
                imported |= self.members(target, (*importers, module))
            else:
                named[child.inner["name"], target.namespace] = target
        return imported | named

    def add_paths(self, item, path, parents):
        self.paths[item].append(path)
        if item.kind == "module" and item.is_local and item not in parents:
            for (name, _), member in self.members(item).items():
                self.add_paths(member, f"{path}::{name}", [*parents, item])

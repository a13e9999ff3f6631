"""Prints the types and signatures of rustdoc JSON as Rust. An unknown form is an error."""


class UnknownForm(Exception):
    """The JSON has a form that would otherwise be missing from the snapshot."""


def joined(parts, before="", after="", separator=", "):
    """Joins the parts between two texts, or returns nothing if there are no parts."""
    text = separator.join(parts)
    return before + text + after if text else ""


class Printer:
    def __init__(self, name_of, self_type="Self"):
        self.name_of = name_of
        self.self_type = self_type

    def type(self, node):
        match node:
            case {"generic": "Self"}:
                return self.self_type
            case {"primitive": name} | {"generic": name}:
                return name
            case {"resolved_path": path}:
                return self.path(path)
            case {"tuple": [only]}:
                return f"({self.type(only)},)"
            case {"tuple": types}:
                return f"({joined(map(self.type, types))})"
            case {"slice": element}:
                return f"[{self.type(element)}]"
            case {"array": {"type": element, "len": length}}:
                return f"[{self.type(element)}; {length}]"
            case {"borrowed_ref": {"lifetime": lifetime, "is_mutable": mutable, "type": target}}:
                prefix = f"&{lifetime} " if lifetime else "&"
                return prefix + ("mut " if mutable else "") + self.type(target)
            case {"raw_pointer": {"is_mutable": mutable, "type": target}}:
                return ("*mut " if mutable else "*const ") + self.type(target)
            case {"impl_trait": bounds}:
                return self.bounds(bounds, "impl ")
            case {"dyn_trait": {"traits": traits, "lifetime": lifetime}}:
                bounds = [*map(self.trait, traits), *filter(None, [lifetime])]
                return "dyn " + " + ".join(bounds)
            case {"function_pointer": function}:
                prefix = self.binder(function) + qualifiers(function["header"])
                return f"{prefix}fn{self.signature(function['sig'])}"
            case {"qualified_path": {"name": name, "self_type": owner, "trait": trait} as path}:
                cast = f" as {self.path(trait)}" if trait else ""
                return f"<{self.type(owner)}{cast}>::{name}{self.arguments(path['args'])}"
        raise UnknownForm(node)

    def path(self, path):
        return self.name_of(path) + self.arguments(path["args"])

    def arguments(self, node):
        match node:
            case None:
                return ""
            case {"angle_bracketed": {"args": arguments, "constraints": constraints}}:
                return joined(map(self.argument, arguments + constraints), "<", ">")
            case {"parenthesized": {"inputs": inputs, "output": output}}:
                return f"({joined(map(self.type, inputs))}){self.optional(' -> ', output)}"
        raise UnknownForm(node)

    def argument(self, node):
        match node:
            case {"lifetime": text} | {"const": {"expr": text}} | {"param": text}:
                return text
            case {"type": value}:
                return self.type(value)
            case {"name": name, "binding": {"equality": value}}:
                return f"{name} = {self.argument(value)}"
            case {"name": name, "binding": {"constraint": bounds}}:
                return name + self.bounds(bounds)
        raise UnknownForm(node)

    def optional(self, prefix, node):
        return prefix + self.type(node) if node else ""

    def signature(self, signature):
        """Leaves out the names of parameters, on which no caller depends."""
        inputs = [self.input(name, node) for name, node in signature["inputs"]]
        return f"({joined(inputs)}){self.optional(' -> ', signature['output'])}"

    def input(self, name, node):
        return (Printer(self.name_of, "self") if name == "self" else self).type(node)

    def binder(self, node):
        return joined(map(self.parameter, node["generic_params"]), "for<", "> ")

    def trait(self, node):
        modifier = "?" if node.get("modifier") == "maybe" else ""
        return self.binder(node) + modifier + self.path(node["trait"])

    def bounds(self, bounds, before=": "):
        return joined(sorted(map(self.bound, bounds)), before, separator=" + ")

    def bound(self, node):
        match node:
            case {"trait_bound": trait}:
                return self.trait(trait)
            case {"outlives": lifetime}:
                return lifetime
            case {"use": captured}:
                return f"use<{joined(map(self.argument, captured))}>"
        raise UnknownForm(node)

    def parameters(self, generics):
        return joined(filter(None, map(self.parameter, generics["params"])), "<", ">")

    def parameter(self, node):
        name = node["name"]
        match node["kind"]:
            case {"lifetime": {"outlives": lifetimes}}:
                return name + joined(lifetimes, ": ", separator=" + ")
            case {"type": {"is_synthetic": True}}:
                return ""
            case {"type": {"bounds": bounds, "default": default}}:
                return name + self.bounds(bounds) + self.optional(" = ", default)
            case {"const": {"type": value, "default": default}}:
                return f"const {name}: {self.type(value)}" + (f" = {default}" if default else "")
        raise UnknownForm(node)

    def where(self, generics):
        return joined(sorted(map(self.predicate, generics["where_predicates"])), " where ")

    def predicate(self, node):
        match node:
            case {"bound_predicate": {"type": subject, "bounds": bounds} as predicate}:
                return self.binder(predicate) + self.type(subject) + self.bounds(bounds)
            case {"lifetime_predicate": {"lifetime": lifetime, "outlives": lifetimes}}:
                return lifetime + joined(lifetimes, ": ", separator=" + ")
        raise UnknownForm(node)


def qualifiers(header):
    words = [word for word in ("async", "unsafe") if header[f"is_{word}"]]
    if header["abi"] != "Rust":
        words.append(f"extern {header['abi']}")
    return joined(words, after=" ", separator=" ")

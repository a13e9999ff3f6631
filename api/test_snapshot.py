"""Changes small crates, and checks which changes count as breaks. Each case is one module."""

import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import rustdoc
import snapshot

# `[[old|new]]` marks a change.
BREAKS = {
    "removed_function": "[[pub|]] fn f() {}",
    "private_module": "[[pub|]] mod m { pub fn f() {} } pub use m::f;",
    "parameter_type": "pub fn f(_: [[u8|u16]]) {}",
    "error_type": "pub fn f() -> Result<(), [[String|std::fmt::Error]]> { Ok(()) }",
    "bound": "pub fn f<T>(_: T) [[|where T: Send]] {}",
    "closure": "pub fn f(_: impl Fn([[u8|u16]])) {}",
    "lifetime": "pub fn f(_: &[[|'static]] str) {}",
    "no_longer_const": "pub [[const|]] fn f() {}",
    "receiver": "pub struct S; impl S { pub fn f(&[[|mut]] self) {} }",
    "private_method": "pub struct S; impl S { [[pub|pub(crate)]] fn f() {} }",
    "constant_type": "pub const C: [[u8|u16]] = 0;",
    "array_length": "const N: usize = [[1|2]]; pub const C: [u8; N] = [0; N];",
    "field_type": "#[non_exhaustive] pub struct S { pub a: [[u8|u16]] }",
    "new_field": "pub struct S { pub a: u8, [[|pub b: u8]] }",
    "new_private_field": "pub struct S { pub a: u8, [[|b: u8]] }",
    "new_tuple_field": "pub struct S(pub u8, [[|pub u8]]);",
    "new_type_parameter": "pub struct S[[(u8)|<T = u8>(T)]];",
    "new_variant": "pub enum E { A, [[|B]] }",
    "new_hidden_variant": "pub enum E { A, [[|#[doc(hidden)] B]] }",
    "removed_variant": "#[non_exhaustive] pub enum E { A, [[B|]] }",
    "new_variant_field": "#[non_exhaustive] pub enum E { A { a: u8, [[|b: u8]] } }",
    "variant_type": "pub enum E { A([[u8|u16]]) }",
    "discriminant": "pub enum E { A = [[1|2]] }",
    "non_exhaustive_enum": "[[|#[non_exhaustive] ]] pub enum E { A }",
    "non_exhaustive_struct": "[[|#[non_exhaustive] ]] pub struct S;",
    "required_method": "pub trait T { [[|fn f(&self);]] }",
    "removed_default": "pub trait T { fn f(&self) [[{}|;]] }",
    "trait_signature": "pub trait T { fn f(&self, _: [[u8|u16]]); }",
    "supertrait": "pub trait T [[|: Send]] {}",
    "dyn_compatibility": "pub trait T { [[|fn f<A>(&self) {}]] }",
    "removed_derive": "#[derive([[Clone|]])] pub struct S;",
    "removed_impl": "pub trait T {} [[impl T for u8 {}|]]",
    "conversion": "pub struct S; [[impl From<S> for u8 { fn from(_: S) -> u8 { 0 } }|]]",
    "associated_type": "pub trait T { type A; } impl T for u8 { type A = [[u8|u16]]; }",
    "auto_trait": "pub struct S([[u8|std::rc::Rc<u8>]]);",
    "hidden_alias": "pub struct S; [[#[doc(hidden)] pub use S as Old;|]]",
    "hidden_type_alias": "#[doc(hidden)] pub type Old = [[u8|u16]];",
    "private_alias": "type A = [[u8|u16]]; pub fn f(_: A) {}",
    # A type that users cannot name is reported in the module `_`.
    "unnamed_type": "mod m { pub struct S(pub [[u8|u16]]); } pub fn f(_: m::S) {}",
    "removed_export": "[[pub use inner::Kept;|]]",
    "removed_glob": "[[pub use inner::nested::*;|]]",
    "removed_crate_export": "[[pub use inner as other;|]]",
    "other_export": "pub use inner::[[Kept|nested::Kept]];",
    "moved_and_changed": "[[pub struct Changed(pub u8);|pub use inner::Changed;]]",
}
COMPATIBLE = {
    "new_function": "[[|pub fn f() {}]]",
    "new_method": "pub struct S; impl S { [[|pub fn f() {}]] }",
    "new_derive": "#[derive(Debug, [[|Clone]])] pub struct S;",
    "now_const": "pub [[|const]] fn f() {}",
    "parameter_name": "pub fn f([[a|b]]: u8) {}",
    "self_type": "pub struct S; impl S { pub fn f() -> [[S|Self]] { S } }",
    "open_struct": "#[non_exhaustive] pub struct S { pub a: u8, [[|pub b: u8]] }",
    "private_fields": "pub struct S { a: [[u8|u16, pub b: u8]] }",
    "open_enum": "#[non_exhaustive] pub enum E { A, [[|B]] }",
    "default_method": "pub trait T { [[|fn f(&self) {}]] }",
    "renamed": "pub struct [[Old|New; #[doc(hidden)] pub use New as Old]]; pub fn f(_: Old) {}",
    "moved": "[[pub struct Moved(pub u8);|pub use inner::Moved;]] pub fn f(_: Moved) {}",
    "merged": "[[pub struct Kept;|pub use inner::Kept;]] pub fn f(_: Kept) {}",
    "unnamed_enum": "mod m { pub enum E { A, [[|B]] } } pub fn f(_: m::E) {}",
    "now_named": "mod m { pub struct Named; } [[|pub]] use m::Named; pub fn f(_: Named) {}",
}
INNER = """
    pub struct Kept;
    pub mod nested { pub struct Kept; }
    [[|mod private { pub struct Moved(pub u8); pub struct Changed(pub u16); } pub use private::*;]]
"""
CHANGE = re.compile(r"\[\[(?P<old>.*?)\|(?P<new>.*?)\]\]")


def documents(version):
    modules = [f"pub mod {name} {{ {code} }}" for name, code in (BREAKS | COMPATIBLE).items()]
    with tempfile.TemporaryDirectory() as directory:
        inner = Path(directory, "inner.rs")
        outer = Path(directory, "outer.rs")
        inner.write_text(CHANGE.sub(lambda change: change[version], INNER))
        outer.write_text(CHANGE.sub(lambda change: change[version], "\n".join(modules)))
        options = ["--crate-type=lib", "--emit=metadata", f"--out-dir={directory}"]
        subprocess.run(["rustc", "--edition=2024", *options, inner], check=True)
        extern = f"--extern=inner={directory}/libinner.rmeta"
        return [
            rustdoc.document([inner, "--edition=2024"]),
            rustdoc.document([outer, "--edition=2024", extern]),
        ]


class SnapshotTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.old = documents("old")
        cls.new = documents("new")
        cls.released = snapshot.describe(cls.old)
        cls.current = snapshot.describe(cls.new, cls.released)

    def test_each_break_is_reported_and_nothing_else(self):
        messages = snapshot.breaks(self.released, self.current)
        modules = {message.split()[1].split("::")[1] for message in messages}
        self.assertEqual(modules, set(BREAKS) - {"unnamed_type"} | {"_"})
        self.assertEqual(sum("outer::_::" in message for message in messages), 1)

    def test_an_implementation_may_be_listed_only_at_its_target(self) -> None:
        released = {"enum a::Moved": {"impl From<crate::Moved> for crate::Target"}}
        current = {"enum a::Moved": set(), "struct a::Target": {"implements From<crate::Moved>"}}
        self.assertEqual(snapshot.breaks(released, current), [])
        current["struct a::Target"].clear()
        self.assertEqual(len(snapshot.breaks(released, current)), 1)

    def test_the_text_has_every_fact(self):
        texts = snapshot.to_texts(self.released).values()
        self.assertEqual(snapshot.from_texts(texts), self.released)

    def test_an_updated_snapshot_matches_its_code(self):
        self.assertEqual(snapshot.describe(self.old, self.released), self.released)
        self.assertEqual(snapshot.describe(self.new, self.current), self.current)


if __name__ == "__main__":
    unittest.main()

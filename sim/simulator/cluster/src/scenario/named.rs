//! A macro for enums whose variants have names in scenario files.

/// Defines an enum with `ALL`, `NAMES`, `name` and `parse`. A name is the variant in kebab case,
/// unless `#[strum(to_string = "..")]` overrides it.
macro_rules! named {
    ($(#[$meta:meta])* $name:ident { $($variants:tt)* }) => {
        $(#[$meta])*
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash,
            strum::EnumString, strum::IntoStaticStr, strum::VariantArray, strum::VariantNames,
        )]
        #[strum(serialize_all = "kebab-case", const_into_str)]
        pub enum $name { $($variants)* }

        impl $name {
            pub const ALL: &'static [$name] = <$name as strum::VariantArray>::VARIANTS;
            /// The names of all variants.
            pub const NAMES: &'static [&'static str] = <$name as strum::VariantNames>::VARIANTS;

            #[must_use]
            pub const fn name(self) -> &'static str {
                self.into_str()
            }

            #[must_use]
            pub fn parse(text: &str) -> Option<Self> {
                text.parse().ok()
            }
        }
    };
}

pub(super) use named;

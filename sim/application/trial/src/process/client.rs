//! The kinds of the user's commands.

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    Application,
    Setup,
    Reset,
    Check,
    Send,
    Step,
}

impl Client {
    pub const fn name(&self) -> &'static str {
        match self {
            Client::Application => "the application",
            Client::Setup => "--setup",
            Client::Reset => "--reset",
            Client::Check => "--check",
            Client::Send => "--send-command",
            Client::Step => "the command of a step",
        }
    }

    /// Returns whether it only prepares the test, and so may well be a build tool.
    pub const fn prepares(&self) -> bool {
        matches!(self, Client::Setup | Client::Reset)
    }
}

//! Decides whether the claims hold for one application or cluster.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use super::analysis::Analysis;
use super::causes;
use super::clients::Clients;
use super::ignored::is_ignored;
use super::results::Risk;
use crate::CheckArgs;
use seedlog_cluster::scenario::catalog::Section;
use seedlog_cluster::scenario::claims::{Claim, ClaimKind};
use seedlog_cluster::scenario::deployment::{Deployment, Unread, UnreadKind};
use seedlog_run::run::Verdict;

const CONSUMER_CLAIMS: [ClaimKind; 4] =
    [ClaimKind::Skipped, ClaimKind::Reprocessed, ClaimKind::Aborted, ClaimKind::Misordered];

/// The results of an application with one profile, of a cluster, or of the named files.
pub struct Summary<'a> {
    pub deployment: &'a Deployment,
    pub analyses: Vec<Analysis>,
    pub args: &'a CheckArgs,
    pub roles: Roles,
    /// The start of the names of its saved scenarios.
    pub prefix: String,
}

/// The clients that any of the checked applications has.
#[derive(Clone, Copy)]
pub struct Roles {
    has_producer: bool,
    has_consumer: bool,
}

impl Roles {
    pub fn of(deployments: &[&Deployment]) -> Roles {
        Roles {
            has_producer: deployments.iter().any(|deployment| deployment.has_producer()),
            has_consumer: deployments.iter().any(|deployment| deployment.has_consumer()),
        }
    }

    pub fn has(self, client: Section) -> bool {
        if client == Section::Producer { self.has_producer } else { self.has_consumer }
    }
}

/// What a problem depends on.
pub enum Basis<'a> {
    /// The user's settings, and known defaults.
    Known,
    Uncertain(Doubt<'a>),
    /// An assumed client, while the user's own is checked separately.
    OtherClient,
}

/// A reason why a claim is undecided.
#[derive(PartialEq)]
pub enum Doubt<'a> {
    Unread(&'a Unread),
    Guess,
    NoClient(Section),
    Incomplete { seed: u64, reason: String },
}

impl Display for Doubt<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Doubt::Unread(Unread { key, kind: UnreadKind::UnknownValue, .. }) => {
                write!(f, "the value of {key} is not known")
            }
            Doubt::Unread(Unread { key, kind: UnreadKind::Guessed, .. }) => {
                write!(f, "the value of {key} is a guess")
            }
            Doubt::Unread(Unread { key, .. }) => write!(f, "the effect of {key} is not known"),
            Doubt::Guess => write!(f, "it depends on a value that no file states"),
            Doubt::NoClient(client) => write!(f, "no file configures a {}", client.name()),
            Doubt::Incomplete { seed, reason } => write!(f, "seed {seed}: {reason}"),
        }
    }
}

/// The result of one claim for one failure.
pub struct ClaimResult<'a> {
    pub claim: &'a Claim,
    pub failure: &'static str,
    /// The first run that violates the claim, in words.
    violation: Option<String>,
    pub doubts: Vec<Doubt<'a>>,
}

impl ClaimResult<'_> {
    pub fn verdict(&self) -> Verdict {
        match self.violation {
            Some(_) => Verdict::Violated,
            None if self.doubts.is_empty() => Verdict::Held,
            None => Verdict::Undecided,
        }
    }

    /// Returns the empty string if the claim held.
    pub fn reason(&self) -> String {
        self.violation.clone().unwrap_or_else(|| {
            let reasons: BTreeSet<String> = self.doubts.iter().map(Doubt::to_string).collect();
            Vec::from_iter(reasons).join("; ")
        })
    }
}

impl Summary<'_> {
    pub fn is_ignored(&self, unread: &Unread) -> bool {
        is_ignored(&self.args.ignore_key, unread)
    }

    pub fn basis<'a>(&self, analysis: &'a Analysis, risk: &Risk) -> Basis<'a> {
        let kind = risk.statement.kind;
        if let Some(unread) = self.deciding_unread(analysis, risk) {
            return Basis::Uncertain(Doubt::Unread(unread));
        }
        if analysis.guessed.contains(&kind) {
            return Basis::Uncertain(Doubt::Guess);
        }
        match responsible_client(risk) {
            Some(client) if Roles::of(&[&analysis.deployment]).has(client) => Basis::Known,
            // The check of a consumer has no aborted records unless its own producer writes them.
            Some(client) if self.roles.has(client) && kind != ClaimKind::Aborted => {
                Basis::OtherClient
            }
            Some(client) => Basis::Uncertain(Doubt::NoClient(client)),
            None => Basis::Known,
        }
    }

    /// Returns an unread key that causes a problem, or whose real value may be its whole fix.
    fn deciding_unread<'a>(&self, analysis: &'a Analysis, risk: &Risk) -> Option<&'a Unread> {
        let mut settings = risk.changed_settings();
        if settings.len() > 1 {
            settings.clear();
        }
        settings.extend(causes::setting(risk.statement.cause));
        let clients = Clients(&analysis.settings);
        analysis.unread.iter().find(|unread| {
            settings.iter().any(|setting| clients.is_name_of(&unread.key, setting))
                && !self.is_ignored(unread)
        })
    }

    fn judge<'a>(&self, analysis: &'a Analysis, claim: &'a Claim, index: usize) -> ClaimResult<'a> {
        let row = &analysis.rows[index];
        let mut result =
            ClaimResult { claim, failure: row.failure.name, violation: None, doubts: Vec::new() };
        if let Some(run) = row.violation(claim, &analysis.claims) {
            let risks = analysis.risks.iter().filter(|risk| risk.statement.kind == claim.kind);
            let risks = Vec::from_iter(risks.filter(|risk| risk.seed_in(index).is_some()));
            let mut is_certain = risks.is_empty();
            for risk in risks {
                match self.basis(analysis, risk) {
                    Basis::Known => is_certain = true,
                    Basis::Uncertain(doubt) => result.doubts.push(doubt),
                    Basis::OtherClient => {}
                }
            }
            if is_certain {
                let reason = analysis.names.fill_in(&run.reason);
                result.violation = Some(format!("seed {}: {reason}", run.seed));
                return result;
            }
        }
        if CONSUMER_CLAIMS.contains(&claim.kind) && !self.roles.has_consumer {
            result.doubts.push(Doubt::NoClient(Section::Consumer));
        }
        result.doubts.extend(row.incomplete_reason().map(|run| Doubt::Incomplete {
            seed: run.seed,
            reason: analysis.names.fill_in(&run.reason),
        }));
        result
    }

    /// Returns the result of every claim for every failure.
    pub fn claim_results<'a>(&self, analysis: &'a Analysis) -> Vec<ClaimResult<'a>> {
        let mut results = Vec::new();
        for claim in &analysis.claims {
            let unread = Vec::from_iter(analysis.unread.iter().filter(|unread| {
                analysis.deployment.affects(unread, claim.kind) && !self.is_ignored(unread)
            }));
            for (index, row) in analysis.rows.iter().enumerate() {
                if !row.reports.is_empty() {
                    let mut result = self.judge(analysis, claim, index);
                    result.doubts.extend(unread.iter().copied().map(Doubt::Unread));
                    results.push(result);
                }
            }
        }
        results
    }

    pub fn all_results(&self) -> impl Iterator<Item = ClaimResult<'_>> {
        self.analyses.iter().flat_map(|analysis| self.claim_results(analysis))
    }

    /// Returns the worst result of any claim, or `None` if there are no claims.
    pub fn verdict(&self) -> Option<Verdict> {
        worst(self.all_results().map(|result| result.verdict()))
    }
}

/// Returns the client whose settings alone cause a problem.
fn responsible_client(risk: &Risk) -> Option<Section> {
    let Some(fix) = &risk.fix else {
        return (risk.statement.kind == ClaimKind::Reprocessed).then_some(Section::Consumer);
    };
    let mut clients = fix.verified.fix.set.iter().map(|set| match set.split_once('.')?.0 {
        "producer" => Some(Section::Producer),
        "consumer" | "group" | "workload" => Some(Section::Consumer),
        _ => None,
    });
    let first = clients.next()??;
    clients.all(|client| client == Some(first)).then_some(first)
}

/// Returns a higher number for a worse verdict.
pub const fn severity(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Held => 0,
        Verdict::Undecided | Verdict::Panicked => 1,
        Verdict::Violated => 2,
    }
}

pub fn worst(verdicts: impl Iterator<Item = Verdict>) -> Option<Verdict> {
    verdicts.max_by_key(|verdict| severity(*verdict))
}

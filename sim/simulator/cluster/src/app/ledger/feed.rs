//! The feed of ledger requests.

use seedlog::client::app::format::Format;
use seedlog::client::app::ledger::format::{Action, LedgerRequest};
use seedlog::op::SendRecord;
use seedlog_world::Draw;
use seedlog_world::value::Ratio;

use crate::app::{Feed, ValueFormat, keyed, number, probability};

/// Funds every account once, and then sends spends and transfers. A request keeps its id when it is
/// sent again.
#[derive(Clone)]
pub struct LedgerFeed {
    accounts: u64,
    /// The amount of each funding.
    funds: i64,
    /// The share of withdrawals that are transfers. The others are spends.
    transfers: Ratio,
    /// The share of requests that are fundings, after the initial ones.
    funding: Ratio,
    /// The share of spends that name the funding that they draw on.
    drawn: Ratio,
    /// The prefix of request ids. Feeds of the same ledger need different prefixes.
    prefix: String,
    format: Format<LedgerRequest>,
    generated: u64,
    /// The ids of the fundings of each account.
    fundings: Vec<Vec<String>>,
}

impl Default for LedgerFeed {
    fn default() -> Self {
        LedgerFeed {
            accounts: 8,
            funds: 100,
            transfers: Ratio::new(1, 2),
            funding: Ratio::new(1, 8),
            drawn: Ratio::new(0, 1),
            prefix: "q".into(),
            format: Format::json(),
            generated: 0,
            fundings: Vec::new(),
        }
    }
}

/// Spends draw on one of this many newest fundings of an account.
const RECENT_FUNDINGS: usize = 2;

fn name(account: u64) -> String {
    format!("account-{account}")
}

impl LedgerFeed {
    fn fund(&mut self, account: u64, id: &str) -> Action {
        let index = usize::try_from(account).expect("the account number fits usize");
        if self.fundings.len() <= index {
            self.fundings.resize_with(index + 1, Vec::new);
        }
        self.fundings[index].push(id.into());
        Action::Fund { account: name(account), amount: self.funds }
    }

    /// Returns a spend or a transfer of at least half a funding. Two such requests use up a funding
    /// or overdraw it, often by a small amount.
    fn take(&self, rng: &mut dyn Draw) -> Action {
        let account = rng.under(self.accounts);
        let all = self.funds;
        let more = u64::try_from(all / 2).expect("funds are positive");
        let over = if rng.chance(1, 2) { rng.under(2) } else { rng.under(more) + 1 };
        let amount = all / 2 + i64::try_from(over).expect("the amount fits i64");
        let transfers = self.accounts > 1
            && rng.chance(self.transfers.numerator.into(), self.transfers.denominator.into());
        if transfers {
            let other = (account + 1 + rng.under(self.accounts - 1)) % self.accounts;
            return Action::Transfer { from: name(account), to: name(other), amount };
        }
        let drawn = rng.chance(self.drawn.numerator.into(), self.drawn.denominator.into());
        let fundings =
            &self.fundings[usize::try_from(account).expect("the account number fits usize")];
        // Pick a recent funding, so that several spends draw on the same one.
        let age = drawn.then(|| rng.place(fundings.len().min(RECENT_FUNDINGS)));
        let funding = age.map(|age| fundings[fundings.len() - 1 - age].clone());
        Action::Spend { account: name(account), amount, funding }
    }
}

impl Feed for LedgerFeed {
    fn keys(&self) -> &'static [&'static str] {
        &["accounts", "funds", "transfers", "funding", "drawn", "prefix"]
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "accounts" => self.accounts = number(value)?,
            "funds" => self.funds = number(value)?,
            "prefix" => self.prefix = value.into(),
            "transfers" => self.transfers = probability(value)?,
            "funding" => self.funding = probability(value)?,
            _ => self.drawn = probability(value)?,
        }
        if self.accounts == 0 || self.funds < 2 {
            return Err("accounts must be at least 1, and funds at least 2".into());
        }
        Ok(())
    }

    fn formats(&self) -> &'static [ValueFormat] {
        ValueFormat::TYPED
    }

    fn write_in(&mut self, format: ValueFormat) {
        self.format = format.of();
    }

    fn next(&mut self, rng: &mut dyn Draw) -> Option<SendRecord> {
        self.generated += 1;
        let id = format!("{}{}", self.prefix, self.generated);
        let action = if self.generated <= self.accounts {
            self.fund(self.generated - 1, &id)
        } else if rng.chance(self.funding.numerator.into(), self.funding.denominator.into()) {
            self.fund(rng.under(self.accounts), &id)
        } else {
            self.take(rng)
        };
        let request = LedgerRequest { id, action };
        Some(keyed(request.account().to_string(), self.format.encode(&request)))
    }
}

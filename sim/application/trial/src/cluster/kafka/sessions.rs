//! The group memberships and the transactions of instances, as the coordinators report them.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::consumer_group::ConsumerGroupDescribeRequest;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::group::DescribeGroupsRequest;
use seedlog::message::transaction::DescribeTransactionsRequest;
use seedlog::message::{Api, Request};
use seedlog_serve::requests::Rebalance;
use seedlog_serve::server::Injected;

use super::client::{body, error_in, succeeded};
use super::error::KafkaError;
use super::resources::Resources;
use crate::cluster::OpenTransaction;
use crate::history::Name;

impl Resources<'_> {
    pub fn classic_members(&mut self, group: &Name) -> Result<Vec<Name>, KafkaError> {
        let request =
            Request::DescribeGroups(DescribeGroupsRequest { groups: vec![group.clone()] });
        let groups = body!(DescribeGroups, self.call_group(group, &request)?).groups;
        Ok(groups.into_iter().flat_map(|it| it.members).map(|it| it.member).collect())
    }

    fn is_member(&mut self, group: &Name, instance: &Name) -> Result<bool, KafkaError> {
        let members = if let Some(Request::ConsumerGroupHeartbeat(_)) = self.groups[group].join {
            let request = ConsumerGroupDescribeRequest { groups: vec![group.clone()] };
            let response = self.call_group(group, &Request::ConsumerGroupDescribe(request))?;
            let groups = body!(ConsumerGroupDescribe, response).groups;
            groups.into_iter().flat_map(|it| it.members).map(|it| it.member).collect()
        } else {
            self.classic_members(group)?
        };
        Ok(members.iter().any(|member| self.groups[group].members.get(member) == Some(instance)))
    }

    /// Returns the timeout of the open transaction of a transactional ID, if it has one.
    pub fn open_transaction(&mut self, id: &str) -> Result<Option<Duration>, KafkaError> {
        let id = self.prefixed(id);
        let request = DescribeTransactionsRequest { transactional_ids: vec![id.clone()] };
        let request = Request::DescribeTransactions(request);
        let response = self.client.call_coordinator(CoordinatorKind::Transaction, &id, &request)?;
        if error_in(&response) == Some(ErrorCode::TransactionalIdNotFound) {
            return Ok(None);
        }
        let response = succeeded(response, &format!("describe the transaction of {id:?}"))?;
        let transaction = body!(DescribeTransactions, response).transactions.pop();
        Ok(transaction.filter(|it| &*it.state == "Ongoing").map(|it| it.timeout))
    }

    pub fn has_session(&mut self, instance: &Name) -> Result<bool, KafkaError> {
        for group in Vec::from_iter(self.groups.keys().cloned()) {
            if self.is_member(&group, instance)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub fn open_transactions(
        &mut self,
        instances: &BTreeSet<Name>,
    ) -> Result<Vec<OpenTransaction>, KafkaError> {
        let mut open = Vec::new();
        for (id, instance) in self.transactions.clone() {
            if instances.contains(&instance) && self.open_transaction(&id)?.is_some() {
                open.push(OpenTransaction { id, instance });
            }
        }
        Ok(open)
    }

    /// Lets another member join a group and leave it during a commit.
    pub fn rebalance(&mut self, group: &Name, commit: Api) -> Result<Injected, KafkaError> {
        let Some(join) = self.groups[group].join.clone() else { return Ok(Injected::NoEffect) };
        let Rebalance { join, leave, error, .. } = Rebalance::new(group, join, commit);
        let coordinator = self.client.coordinator(CoordinatorKind::Group, group)?;
        let mut connection = self.client.connect(coordinator)?;
        connection
            .send(&join)
            .map_err(|error| KafkaError::Join { group: group.clone(), source: error.into() })?;
        let backoff = self.client.backoff();
        while let Some(error) = error_in(&self.call_group(group, &leave)?) {
            backoff.wait(|| KafkaError::Rebalance { group: group.clone(), code: error })?;
        }
        Ok(Injected::Rejected(error))
    }
}

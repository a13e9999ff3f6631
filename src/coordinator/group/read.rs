//! Read-only group requests.

use alloc::sync::Arc;

use super::groups::Groups;
use super::{Step, classic, consumer, fetch};
use crate::coordinator::{ClientRequest, Requester};
use crate::ids::Offset;
use crate::message::{Request, Response};

impl Groups {
    /// Builds the response from the latest state, and sends it once the records that it depends on
    /// are committed. Returns `false` if the request is not a read-only request.
    pub(super) fn read_request(
        &self,
        step: &mut Step<'_>,
        to: Requester,
        request: &Arc<Request>,
    ) -> bool {
        let last = |names: &mut dyn Iterator<Item = &Arc<str>>| {
            names.map(|name| self.end_of(step, name)).max().unwrap_or(Offset::ZERO)
        };
        let (end, response) = if let Request::OffsetFetch(query) = &**request {
            let found = fetch::offset_fetch(self, &step.ctx, query);
            let end = last(&mut query.groups.iter().map(|entry| &entry.group));
            (end, Response::OffsetFetch(found))
        } else if let Request::DescribeGroups(query) = &**request {
            let described = classic::describe::describe(self, query);
            (last(&mut query.groups.iter()), Response::DescribeGroups(described))
        } else if let Request::ConsumerGroupDescribe(query) = &**request {
            let described = consumer::describe::describe(self, step.ctx.image, query);
            (last(&mut query.groups.iter()), Response::ConsumerGroupDescribe(described))
        } else if let Request::ListGroups(query) = &**request {
            (step.log.end(), Response::ListGroups(classic::describe::list(self, query)))
        } else {
            return false;
        };
        step.reply_at(end, &ClientRequest { to, request }, response);
        true
    }
}

//! Read-only group requests.

use alloc::sync::Arc;

use super::groups::Groups;
use super::{Step, classic, consumer, fetch};
use crate::coordinator::Requester;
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
        let (end, response) = if let Request::OffsetFetch(asked) = &**request {
            let found = fetch::offset_fetch(self, &step.ctx, asked);
            let end = last(&mut asked.groups.iter().map(|asked| &asked.group));
            (end, Response::OffsetFetch(found))
        } else if let Request::DescribeGroups(asked) = &**request {
            let described = classic::describe::describe(self, asked);
            (last(&mut asked.groups.iter()), Response::DescribeGroups(described))
        } else if let Request::ConsumerGroupDescribe(asked) = &**request {
            let described = consumer::describe::describe(self, step.ctx.image, asked);
            (last(&mut asked.groups.iter()), Response::ConsumerGroupDescribe(described))
        } else if let Request::ListGroups(asked) = &**request {
            (step.log.end(), Response::ListGroups(classic::describe::list(self, asked)))
        } else {
            return false;
        };
        step.answer_at(end, (to, request), response);
        true
    }
}

//! Pattern subscriptions. The coordinator resolves each pattern to the matching topics and
//! refreshes the result periodically.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use super::ConsumerGroup;
use super::draft::GroupDraft;
use crate::collections::CollectTree as _;
use crate::coordinator::group::Step;
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::groups::Groups;
use crate::coordinator::group::record::{ConsumerRecord, PatternValue};
use crate::coordinator::pattern;
use crate::tuning::PATTERN_REFRESH_INTERVAL;

impl Groups {
    /// Resolves the members' patterns, and bumps the group epoch if the matching topics changed.
    pub(in crate::coordinator::group) fn look_up_patterns(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
    ) {
        let Some(consumer) = self.consumer(name) else { return };
        let patterns = consumer.members.values().filter_map(|member| member.about.pattern.clone());
        let patterns: BTreeSet<Arc<str>> = patterns.collect_tree();
        if patterns.is_empty() {
            return;
        }
        let image = step.ctx.image;
        let mut draft = GroupDraft::new(consumer, step.ctx.defects);
        for pattern in patterns {
            let Ok(regex) = pattern::compile(&pattern) else { continue };
            let topics = image.names.keys().filter(|topic| regex.is_match(topic)).cloned();
            let value =
                PatternValue { topics: topics.collect_tree(), timestamp: step.ctx.now.wall };
            let known = draft.group().patterns.get(&pattern);
            if known.is_none_or(|known| known.topics != value.topics) {
                draft.push(ConsumerRecord::Pattern(pattern, Some(value)));
            }
        }
        if !draft.is_empty() {
            draft.bump_epoch(true, image);
        }
        // If the append fails, the next refresh retries.
        let _refused = self.write_draft(step, name, draft.finish());
        step.deadlines.set(Timer::Patterns(name.clone()), step.now() + PATTERN_REFRESH_INTERVAL);
    }
}

impl ConsumerGroup {
    /// Starts the refresh timer if a member subscribes by pattern. The first pattern is resolved
    /// immediately, and later ones at the next refresh.
    pub(in crate::coordinator::group) fn start_pattern_timer(
        &self,
        step: &mut Step<'_>,
        name: &Arc<str>,
    ) {
        let timer = Timer::Patterns(name.clone());
        let has_patterns = self.members.values().any(|member| member.about.pattern.is_some());
        if has_patterns && !step.deadlines.is_set(&timer) {
            step.deadlines.set(timer, step.now());
        }
    }
}

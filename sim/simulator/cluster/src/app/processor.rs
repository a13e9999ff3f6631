//! Runs a built-in or user-defined [`Processor`] as an application.

use std::sync::Arc;

use seedlog::client::app::journal::Entry;
use seedlog::client::app::{App, AppSetup, Context, Processor};
use seedlog::event::{ApplicationNote, AstrayNote, WorkedNote};
use seedlog::ids::TopicName;
use seedlog::machine::Effects;
use seedlog::message::store::{StoreRequest, StoreResponse};
use seedlog::op::ConsumedRecord;
use seedlog_invariants::ProcessingSpec;
use seedlog_invariants::panics::attribute_panic;

use super::{AppKind, AppTable, Application, Begin, HostSetup, HostedApp, ValueFormat};

impl<P: Processor + Send + Sync + 'static> Application for App<P> {
    fn check(&self) {
        App::check(self);
    }

    fn keep_journal(&mut self) {
        App::keep_journal(self);
    }

    fn journal(&self) -> Option<&[Entry]> {
        App::journal(self)
    }
}

/// An application kind whose processors are created by a function.
#[derive(Clone)]
pub struct ProcessorKind<F>(F);

impl<F> ProcessorKind<F> {
    #[must_use]
    pub fn new(make: F) -> Self {
        ProcessorKind(make)
    }
}

impl<P, F> AppKind for ProcessorKind<F>
where
    P: Processor + Send + Sync + 'static,
    F: Fn(&HostSetup) -> P + Clone + Send + Sync + 'static,
{
    fn formats(&self) -> &'static [ValueFormat] {
        ValueFormat::TYPED
    }

    fn processing_spec(&self, table: &AppTable) -> Option<ProcessingSpec> {
        Some(table.processing_spec())
    }

    fn start(&self, setup: &HostSetup, begin: Begin, out: &mut Effects) -> Box<dyn HostedApp> {
        let context = || {
            format!(
                "{}, while creating a processor of the {} application",
                setup.client_id, setup.table.name
            )
        };
        host(setup, attribute_panic(context, || (self.0)(setup)), begin, out)
    }

    fn clone_box(&self) -> Box<dyn AppKind> {
        Box::new(self.clone())
    }
}

/// Wraps a processor to report its output, and to attribute its panics. It also reports records
/// that are emitted to a topic outside the scenario, because a client would wait for it forever.
#[derive(Clone)]
struct Observed<P> {
    processor: P,
    kind: Arc<str>,
    topics: Arc<[TopicName]>,
    has_store: bool,
}

impl<P> Observed<P> {
    /// Reports the output of the processor for one record.
    fn report(&self, record: &ConsumedRecord, context: &mut Context<'_>) {
        context.note(ApplicationNote::Worked(WorkedNote {
            group: Arc::clone(context.group()),
            topic: record.topic.clone(),
            partition: record.partition,
            offset: record.offset,
            key: record.key.clone(),
            attempt: context.attempt() + 1,
            emitted: context.emitted().into(),
            again_after: context.postponed(),
        }));
        let is_unknown = |to: &&TopicName| !self.topics.contains(to);
        let found = context.emitted().iter().map(|emitted| &emitted.topic).find(is_unknown);
        let Some(to) = found.cloned() else { return };
        context.note(ApplicationNote::Astray(AstrayNote {
            group: Arc::clone(context.group()),
            topic: record.topic.clone(),
            partition: record.partition,
            offset: record.offset,
            to,
        }));
    }
}

impl<P: Processor> Processor for Observed<P> {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        let client = Arc::clone(context.client());
        let caller = || describe(&self.kind, &client, record);
        attribute_panic(caller, || {
            self.processor.process(record, context);
            expect_store(self.has_store, context);
        });
        self.report(record, context);
    }

    fn answered(
        &mut self,
        record: &ConsumedRecord,
        request: &StoreRequest,
        response: &StoreResponse,
        context: &mut Context<'_>,
    ) {
        let client = Arc::clone(context.client());
        let caller = || describe(&self.kind, &client, record);
        attribute_panic(caller, || {
            self.processor.answered(record, request, response, context);
            expect_store(self.has_store, context);
        });
        self.report(record, context);
    }

    fn assigned(&mut self, partitions: &[(TopicName, i32)]) {
        let context = || format!("the {} application, in `assigned`", self.kind);
        attribute_panic(context, || self.processor.assigned(partitions));
    }

    fn revoked(&mut self, partitions: &[(TopicName, i32)]) {
        let context = || format!("the {} application, in `revoked`", self.kind);
        attribute_panic(context, || self.processor.revoked(partitions));
    }

    fn closing(&mut self) {
        let context = || format!("the {} application, in `closing`", self.kind);
        attribute_panic(context, || self.processor.closing());
    }

    fn check(&self) {
        attribute_panic(
            || format!("the {} application, in `check`", self.kind),
            || self.processor.check(),
        );
    }
}

/// # Panics
/// If the processor called the external store, but its application has none.
fn expect_store(has_store: bool, context: &Context<'_>) {
    let fix = "set `store = true` in its [[app]]";
    let is_there = has_store || context.called().is_none();
    assert!(is_there, "the processor calls an external store, but has none: {fix}");
}

/// Describes the process and the record, for panic messages.
fn describe(kind: &str, client: &str, record: &ConsumedRecord) -> String {
    let ConsumedRecord { topic, partition, offset, .. } = record;
    format!("{client} ({kind} application), at {topic}-{partition} offset {offset}")
}

/// Starts an application process that runs `processor` with the settings in `setup`.
pub fn host<P: Processor + Send + Sync + 'static>(
    setup: &HostSetup,
    processor: P,
    begin: Begin,
    out: &mut Effects,
) -> Box<dyn HostedApp> {
    let table = &setup.table;
    let client = AppSetup {
        client_id: Arc::clone(&setup.client_id),
        bootstrap: Arc::clone(&setup.bootstrap),
        consumer: table.consumer.clone(),
        producer: table.producer.clone(),
        config: table.config.clone(),
        defects: setup.defects,
        group: Arc::clone(&table.group),
        instance: table.is_static.then(|| Arc::clone(&setup.client_id)),
        inputs: table.input.clone(),
        changelog: table.changelog.clone(),
        store: setup.store.clone(),
    };
    let processor = Observed {
        processor,
        kind: table.name.clone(),
        topics: Arc::clone(&table.topics),
        has_store: setup.store.is_some(),
    };
    Box::new(App::start(&Arc::new(client), processor, begin.seed, begin.now, out))
}

//! What a server is started with. Its settings go by Kafka's names, each with its value: another
//! release may have other defaults.

use seedlog::broker::BrokerSetup;
use seedlog::config::{
    BrokerConfig, ControllerConfig, Known, Pair, QuorumConfig, ServerConfig, Voter, known,
};
use seedlog::controller::ControllerSetup;
use seedlog::defect::Defects;

use super::{Form, Result, Sink, Source, Unreadable, structs};

/// In the place of passwords.
const HIDDEN: &str = "hidden";

fn is_secret(name: &str) -> bool {
    known::of_broker(name).is_some_and(Known::is_secret)
}

macro_rules! settings {
    ($($config:ident),*) => {$(
        impl Form for $config {
            fn write(&self, to: &mut Sink) {
                let names = $config::all_names().into_iter();
                let pairs = names.filter_map(|name| {
                    let value = self.get(name)?;
                    Some((name.to_owned(), if is_secret(name) { HIDDEN.into() } else { value }))
                });
                pairs.collect::<Vec<Pair>>().write(to);
            }
            fn read(from: &mut Source) -> Result<Self> {
                let mut config = $config::default();
                config.set_pairs(&Vec::read(from)?).map_err(Unreadable::new)?;
                Ok(config)
            }
        }
    )*};
}
settings!(BrokerConfig, ControllerConfig, QuorumConfig);

structs! {
    BrokerSetup { server, broker }
    ControllerSetup { server, controller, with_brokers }
    Voter { key, endpoint }
}

/// A real server has no defects.
impl Form for ServerConfig {
    fn write(&self, to: &mut Sink) {
        let ServerConfig {
            node,
            cluster_id,
            endpoint,
            listeners,
            rack,
            voters,
            quorum,
            defects: _,
        } = self;
        node.write(to);
        cluster_id.write(to);
        endpoint.write(to);
        listeners.write(to);
        rack.write(to);
        voters.write(to);
        quorum.write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        Ok(ServerConfig {
            node: Form::read(from)?,
            cluster_id: Form::read(from)?,
            endpoint: Form::read(from)?,
            listeners: Form::read(from)?,
            rack: Form::read(from)?,
            voters: Form::read(from)?,
            quorum: Form::read(from)?,
            defects: Defects::NONE,
        })
    }
}

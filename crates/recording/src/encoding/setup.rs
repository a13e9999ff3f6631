//! The configuration of a server. Every setting is stored by its Kafka name with its value, because
//! defaults can differ between releases.

use seedlog::broker::BrokerSetup;
use seedlog::config::{
    BrokerConfig, ControllerConfig, Known, Pair, QuorumConfig, ServerConfig, Voter, known,
};
use seedlog::controller::ControllerSetup;
use seedlog::defect::Defects;

use super::{Recordable, Result, Sink, Source, Unreadable, structs};

/// The placeholder that replaces passwords. A setting of another type could not be read back.
const HIDDEN: &str = "hidden";

macro_rules! settings {
    ($($config:ident),*) => {$(
        impl Recordable for $config {
            fn write(&self, to: &mut Sink) {
                let names = $config::all_names().into_iter();
                let pairs = names.filter_map(|name| {
                    let value = self.get(name)?;
                    let is_secret = known::of_broker(name).is_some_and(Known::is_secret);
                    Some((name.to_owned(), if is_secret { HIDDEN.into() } else { value }))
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

/// Defects are not stored, because a real server has none.
impl Recordable for ServerConfig {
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
            node: Recordable::read(from)?,
            cluster_id: Recordable::read(from)?,
            endpoint: Recordable::read(from)?,
            listeners: Recordable::read(from)?,
            rack: Recordable::read(from)?,
            voters: Recordable::read(from)?,
            quorum: Recordable::read(from)?,
            defects: Defects::NONE,
        })
    }
}

//! Encodes and decodes a whole image, as the content of a metadata snapshot (KIP-630).

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::config::TopicConfig;
use crate::defect::{Defect, Defects};
use crate::ids::{BrokerEpoch, NodeId, ProducerId, TopicId, Uuid};
use crate::metadata::codec::{Corrupt, Reader, Writer};
use crate::metadata::{BrokerImage, Image, TopicImage};

/// Precedes the cluster id, in the place of a topic id.
const CLUSTER_ID_SECTION: Uuid = Uuid([u32::MAX; 4]);

impl Image {
    /// Encodes the image for a snapshot.
    #[must_use]
    pub fn encode(&self, defects: Defects) -> Bytes {
        let Self {
            brokers,
            topics,
            names: _,
            configs,
            quotas,
            next_producer_id,
            home: _,
            shards,
            credentials,
            acls,
            cluster_id,
        } = self;
        let mut w = Writer::default();
        w.length(brokers.len());
        for (node, broker) in brokers {
            w.broker(*node, broker);
        }
        w.length(topics.len());
        for (id, topic) in topics {
            w.uuid(*id);
            w.text(&topic.name);
            w.length(topic.partitions.len());
            for partition in &topic.partitions {
                w.partition(partition);
            }
        }
        w.length(configs.len());
        for (resource, values) in configs {
            w.resource(resource);
            w.length(values.len());
            for (name, value) in values {
                w.text(name);
                w.text(value);
            }
        }
        w.length(quotas.len());
        for (entity, values) in quotas {
            w.entity(entity);
            w.length(values.len());
            for (name, value) in values {
                w.text(name);
                w.text(value);
            }
        }
        // KAFKA-13357: without this field, a controller that starts from the snapshot reissues
        // producer ids.
        if !defects.has(Defect::PidBlockReissued) {
            w.long(next_producer_id.0);
        }
        for (id, count) in shards {
            w.uuid(*id);
            w.int(*count);
        }
        if let Some(id) = cluster_id {
            w.uuid(CLUSTER_ID_SECTION);
            w.text(id);
        }
        // The zero id, which no topic has, marks the access section. The section is omitted if
        // there are no ACLs or credentials.
        if !credentials.is_empty() || !acls.is_empty() {
            w.uuid(Uuid::ZERO);
            w.access(self);
        }
        w.bytes.into()
    }

    /// Decodes an image from a snapshot.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode(bytes: &[u8], defects: Defects) -> Result<Image, Corrupt> {
        let mut r = Reader::new(bytes);
        let mut image = Image::default();
        for _ in 0..r.length()? {
            let (node, broker) = r.broker()?;
            image.brokers.insert(node, broker);
        }
        for _ in 0..r.length()? {
            let (id, topic) = r.topic()?;
            image.names.insert(topic.name.clone(), id);
            image.topics.insert(id, topic);
        }
        for _ in 0..r.length()? {
            let resource = r.resource()?;
            image.configs.insert(resource, r.values()?);
        }
        for _ in 0..r.length()? {
            let entity = r.entity()?;
            image.quotas.insert(entity, r.values()?);
        }
        if !defects.has(Defect::PidBlockReissued) {
            image.next_producer_id = ProducerId(r.long()?);
        }
        while r.end().is_err() {
            let id = r.uuid()?;
            if id == Uuid::ZERO {
                r.access(&mut image)?;
                r.end()?;
            } else if id == CLUSTER_ID_SECTION {
                image.cluster_id = Some(r.text()?);
            } else {
                image.shards.insert(id, r.int()?);
            }
        }
        for id in image.names.values().copied().collect::<Vec<_>>() {
            image.refresh_config(id);
        }
        Ok(image)
    }
}

impl Writer {
    fn broker(&mut self, node: NodeId, broker: &BrokerImage) {
        self.int(node.0);
        self.long(broker.epoch.0);
        self.uuid(broker.incarnation);
        self.uuid(broker.directory);
        self.listeners(&broker.endpoint, &broker.listeners);
        self.option(broker.rack.as_deref(), Writer::text);
        self.flag(broker.fenced);
        self.flag(broker.in_controlled_shutdown);
    }
}

impl Reader<'_> {
    fn broker(&mut self) -> Result<(NodeId, BrokerImage), Corrupt> {
        let node = self.node()?;
        let epoch = BrokerEpoch(self.long()?);
        let incarnation = self.uuid()?;
        let directory = self.uuid()?;
        let (endpoint, listeners) = self.listeners()?;
        let broker = BrokerImage {
            epoch,
            incarnation,
            directory,
            endpoint,
            listeners,
            rack: self.option(Reader::text)?,
            fenced: self.flag()?,
            in_controlled_shutdown: self.flag()?,
        };
        Ok((node, broker))
    }

    fn topic(&mut self) -> Result<(TopicId, TopicImage), Corrupt> {
        let id = self.uuid()?;
        let name = self.text()?;
        let count = self.length()?;
        let partitions =
            (0..count).map(|_| self.partition().map(Arc::new)).collect::<Result<_, _>>()?;
        // Configs follow the topics in the snapshot, and are applied at the end.
        Ok((id, TopicImage { name, partitions, config: Arc::new(TopicConfig::default()) }))
    }
}

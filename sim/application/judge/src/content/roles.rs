//! Adds the role of each field of an output to the model.

use seedlog::collections::CollectTree as _;

use super::{Content, Shape, Stability};
use crate::history::Destination;
use crate::model::{Choice, FieldRole, Model};
use crate::rules::Rule;

impl Content {
    fn field_role(
        &self,
        destination: &Destination,
        shape: &Shape,
        path: &String,
    ) -> Choice<FieldRole> {
        let is_column = destination.table().is_some();
        if is_column && self.profiles[destination].final_statuses.contains_key(path) {
            return Choice::new(FieldRole::Status, Rule::StatusField);
        } else if is_column && Rule::RetryField.matches(path) {
            return Choice::new(FieldRole::Metadata, Rule::RetryField);
        } else if shape.window.contains(path) {
            return Choice::new(FieldRole::Window, Rule::WindowField);
        }
        match shape.stability(path) {
            Stability::Constant => Choice::new(FieldRole::Compared, Rule::ConstantField),
            Stability::Stateful => Choice::new(FieldRole::Compared, Rule::StatefulField),
            Stability::Unstable if Rule::IdField.matches(path) => {
                Choice::new(FieldRole::Id, Rule::IdField)
            }
            Stability::Unstable => Choice::new(FieldRole::NotCompared, Rule::UnstableField),
        }
    }

    pub fn add_fields_to(&self, model: &mut Model) {
        for (destination, profile) in &self.profiles {
            let of_topic = self.shapes().find(|(topic, _)| destination.topic() == Some(topic));
            let shape = of_topic.map_or(&profile.shape, |(_, shape)| shape);
            let roles = shape
                .fields
                .keys()
                .map(|path| (path.clone(), self.field_role(destination, shape, path)));
            model.fields.insert(destination.clone(), roles.collect_tree());
        }
    }
}

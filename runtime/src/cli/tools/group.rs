//! `seedlog group`

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use seedlog::error::ErrorCode;
use seedlog::ids::TopicName;
use seedlog::message::group::{DeleteGroupsRequest, ListGroupsRequest};
use seedlog::message::offsets::OffsetSpec;
use serde_json::{Value, json};

use super::errors::AdminError;
use super::lookup::{Group, Offsets, committed, find, list_offsets};
use super::reset::{ResetArgs, reset};
use super::table::{NONE, Table, or_none, printable};
use super::{Admin, Report, Server, request};
use crate::cli::error::Error;

#[derive(Args)]
pub struct GroupArgs {
    #[command(flatten)]
    server: Server,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List all groups.
    List,
    /// Show the members, committed offsets and lag of groups.
    Describe {
        /// Groups to describe (default: all groups).
        #[arg(value_name = "GROUP")]
        names: Vec<String>,
    },
    /// Delete empty groups and their committed offsets.
    Delete {
        /// Groups to delete.
        #[arg(required = true, value_name = "GROUP")]
        names: Vec<String>,
    },
    /// Reset the committed offsets of an empty group. This is a dry run unless you pass --execute.
    ResetOffsets(ResetArgs),
}

/// Runs `seedlog group`.
pub async fn group(args: GroupArgs) -> Result<(), Error> {
    let GroupArgs { server, command } = args;
    let mut admin = server.connect()?;
    let result = match command {
        Command::List => list(&mut admin, &server).await,
        Command::Describe { names } => describe(&mut admin, &server, names).await,
        Command::Delete { names } => {
            let one = |name: String| DeleteGroupsRequest { groups: vec![name.into()] };
            let mut report = Report::new("groups");
            for response in request!(admin, each DeleteGroups(names.into_iter().map(one))) {
                for (name, error) in response.groups {
                    report.add(&name, error, None, "deleted");
                }
            }
            report.end(&server)
        }
        Command::ResetOffsets(args) => reset(&mut admin, &server, args).await,
    };
    Ok(result?)
}

async fn list(admin: &mut Admin, server: &Server) -> Result<(), AdminError> {
    let request = ListGroupsRequest { states: Vec::new(), types: Vec::new() };
    let response = request!(admin, ListGroups(request));
    // A group can be listed twice while its coordinator moves.
    let groups: BTreeMap<_, _> =
        response.groups.iter().map(|group| (&group.group, group)).collect();
    let mut table = Table::new(["GROUP", "TYPE", "PROTOCOL", "STATE"]);
    let mut documents = Vec::new();
    for (name, group) in groups {
        let cells = [name, &group.kind, &group.protocol_type, &group.state];
        table.add(cells.map(ToString::to_string));
        documents.push(json!({
            "name": &**name,
            "type": &*group.kind,
            "protocol": &*group.protocol_type,
            "state": &*group.state,
        }));
    }
    server.show(&json!({ "groups": documents }), table.text());
    Ok(())
}

async fn describe(
    admin: &mut Admin,
    server: &Server,
    mut names: Vec<String>,
) -> Result<(), AdminError> {
    if names.is_empty() {
        let request = ListGroupsRequest { states: Vec::new(), types: Vec::new() };
        let all = request!(admin, ListGroups(request)).groups;
        // Other types, such as share groups, have no committed offsets.
        let ours = all
            .iter()
            .filter(|group| ["classic", "consumer"].contains(&&*group.kind.to_lowercase()));
        names = ours.map(|group| group.group.to_string()).collect();
        names.sort();
        names.dedup();
    }
    let mut report = Report::new("groups");
    for name in names {
        let Some(group) = find(admin, &name).await? else {
            report.add(&name, ErrorCode::GroupIdNotFound, None, "");
            continue;
        };
        let committed = committed(admin, &name).await?;
        let held = group.members.iter().flat_map(|member| member.partitions.iter().cloned());
        let partitions: BTreeSet<_> = committed.keys().cloned().chain(held).collect();
        let ends = list_offsets(admin, partitions.clone(), OffsetSpec::Latest).await?;
        let (text, document) = described(&name, &group, &partitions, &committed, &ends);
        report.text += &text;
        report.documents.push(document);
    }
    report.end(server)
}

/// Formats a group as text and as JSON.
fn described(
    name: &str,
    group: &Group,
    partitions: &BTreeSet<(TopicName, i32)>,
    committed: &Offsets,
    ends: &Offsets,
) -> (String, Value) {
    let heads = ["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "CLIENT", "HOST"];
    let mut table = Table::new(heads);
    let mut offsets = Vec::new();
    for partition in partitions {
        let member = group.members.iter().find(|member| member.partitions.contains(partition));
        let committed = committed.get(partition);
        let end = ends.get(partition);
        let lag = committed.zip(end).map(|(committed, end)| end - committed);
        table.add([
            partition.0.to_string(),
            partition.1.to_string(),
            or_none(committed),
            or_none(end),
            or_none(lag),
            or_none(member.map(|member| &member.id)),
            or_none(member.map(|member| &member.client)),
            or_none(member.map(|member| &member.host)),
        ]);
        offsets.push(json!({
            "topic": &*partition.0,
            "partition": partition.1,
            "committed": committed,
            "end": end,
            "lag": lag,
            "member": member.map(|member| &member.id),
        }));
    }
    let mut members = Vec::new();
    for member in &group.members {
        if member.partitions.is_empty() {
            let none = || NONE.to_owned();
            let id = &member.id;
            let client = &member.client;
            let host = &member.host;
            let [id, client, host] = [id, client, host].map(Clone::clone);
            table.add([none(), none(), none(), none(), none(), id, client, host]);
        }
        let held = member.partitions.iter();
        let held = held.map(|(topic, index)| json!({ "topic": &**topic, "partition": index }));
        members.push(json!({
            "id": member.id,
            "instance": member.instance,
            "client": member.client,
            "host": member.host,
            "partitions": held.collect::<Vec<_>>(),
        }));
    }
    let Group { kind, state, assignor, .. } = group;
    let text = format!(
        "group {}: {state}, {kind} protocol, members: {}{}\n{}\n",
        printable(name),
        group.members.len(),
        if assignor.is_empty() {
            String::new()
        } else {
            format!(", assignor {}", printable(assignor))
        },
        table.text()
    );
    let document = json!({
        "name": name,
        "type": kind,
        "state": state,
        "assignor": assignor,
        "members": members,
        "offsets": offsets,
    });
    (text, document)
}

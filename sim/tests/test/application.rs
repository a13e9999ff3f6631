//! An application that needs nothing installed. It writes an invoice for each order.
#![expect(clippy::disallowed_methods, reason = "it is a real process")]

use std::fs::{self, File};
use std::io::Write as _;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::{env, io};

use seedlog::op::{ConsumedRecord, SendRecord};
use seedlog_runtime::{Config, Consumer, Producer};

/// Returns a new directory, in which `sh billing [MODE [ARGUMENT]]` starts the application.
pub fn project(name: &str) -> PathBuf {
    let directory = super::directory(name);
    let program = env::current_exe().expect("the test has a path");
    std::os::unix::fs::symlink(program, directory.join("program")).expect("it can be linked");
    let script =
        "MODE=$1 ARGUMENT=$2 exec ./program --exact application::run --ignored --nocapture";
    fs::write(directory.join("billing"), script).expect("the file is writable");
    directory
}

fn invoice(order: &ConsumedRecord) -> SendRecord {
    let value = [b"{\"invoice\":", order.value.as_deref().unwrap_or_default(), b"}"].concat();
    SendRecord {
        topic: "invoices".into(),
        partition: None,
        key: order.key.clone(),
        value: Some(value.into()),
        headers: Vec::new(),
        timestamp: None,
    }
}

fn side_effect(mode: &str, argument: &str, order: &ConsumedRecord) -> io::Result<()> {
    let order = String::from_utf8_lossy(order.value.as_deref().unwrap_or_default());
    match mode {
        "calls" => TcpStream::connect(argument)?.write_all(order.as_bytes()),
        "throws" => writeln!(io::stderr(), "ERROR cannot store {order}"),
        "prints" => writeln!(io::stderr(), "{}", fs::read_to_string(argument)?),
        "needs" if !Path::new(argument).exists() => {
            writeln!(io::stderr(), "ERROR {argument} is missing")?;
            std::process::exit(1)
        }
        "appends" => {
            let mut file = File::options().create(true).append(true).open(Path::new(argument))?;
            file.write_all(format!("{order}\n").as_bytes())
        }
        _ => Ok(()),
    }
}

#[tokio::test]
#[ignore = "other tests start it"]
async fn run() {
    let variable = |name| env::var(name).expect(name);
    let mode = variable("MODE");
    let argument = variable("ARGUMENT");
    let config = Config::new()
        .set("bootstrap.servers", &variable("KAFKA_BOOTSTRAP_SERVERS"))
        .set("auto.offset.reset", "earliest");
    let producer = Producer::start(&config).expect("the settings are valid");
    let mut consumer =
        Consumer::in_group(&config, "billing", &["orders".into()]).expect("the settings are valid");
    loop {
        let orders = consumer.poll().await.expect("the topic can be read");
        let sends: Vec<_> = orders.iter().map(|order| producer.send(invoice(order))).collect();
        for order in orders.iter() {
            let _ = side_effect(&mode, &argument, order);
        }
        if mode != "commits-early" {
            for send in sends {
                send.await.expect("the invoice is acknowledged");
            }
        }
        // After a failed commit, the next owner of the partition repeats these orders.
        let _ = consumer.commit(&orders).await;
    }
}

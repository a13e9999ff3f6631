//! The placeholders and variables that tell an application where its server is.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::programs::APPLICATION_USER;
use crate::product::Variable;
use crate::store::url_encoded;

/// The proxy accepts any password, but some applications refuse an empty one.
const PASSWORD: &str = "any-password";

pub const PLACEHOLDERS: &[&str] = &[
    "mysql",
    "mysql-jdbc",
    "mysql-dsn",
    "mysql-host",
    "mysql-port",
    "mysql-user",
    "mysql-password",
    "mysql-database",
];

pub const VARIABLES: &[Variable] = &[
    Variable {
        value: "{mysql}",
        names: &["MYSQL_URL", "DATABASE_URL", "QUARKUS_DATASOURCE_REACTIVE_URL"],
    },
    Variable { value: "r2dbc:{mysql}", names: &["SPRING_R2DBC_URL"] },
    Variable {
        value: "{mysql-jdbc}",
        names: &["JDBC_DATABASE_URL", "SPRING_DATASOURCE_URL", "QUARKUS_DATASOURCE_JDBC_URL"],
    },
    Variable { value: "{mysql-dsn}", names: &["MYSQL_DSN"] },
    Variable { value: "{mysql-host}", names: &["MYSQL_HOST"] },
    Variable { value: "{mysql-port}", names: &["MYSQL_PORT", "MYSQL_TCP_PORT"] },
    Variable { value: "{mysql-database}", names: &["MYSQL_DATABASE"] },
    Variable {
        value: "{mysql-user}",
        names: &["MYSQL_USER", "SPRING_DATASOURCE_USERNAME", "QUARKUS_DATASOURCE_USERNAME"],
    },
    Variable {
        value: "{mysql-password}",
        names: &["MYSQL_PASSWORD", "SPRING_DATASOURCE_PASSWORD", "QUARKUS_DATASOURCE_PASSWORD"],
    },
];

pub fn placeholders(proxy: SocketAddr, database: &str) -> BTreeMap<&'static str, String> {
    let path = url_encoded(database);
    let login = format!("{APPLICATION_USER}:{PASSWORD}");
    // The last parameter makes MariaDB's driver accept the URL too.
    let parameters = format!("user={APPLICATION_USER}&password={PASSWORD}&permitMysqlScheme=true");
    BTreeMap::from([
        ("mysql", format!("mysql://{login}@{proxy}/{path}")),
        ("mysql-jdbc", format!("jdbc:mysql://{proxy}/{path}?{parameters}")),
        ("mysql-dsn", format!("{login}@tcp({proxy})/{path}?parseTime=true")),
        ("mysql-host", proxy.ip().to_string()),
        ("mysql-port", proxy.port().to_string()),
        ("mysql-user", APPLICATION_USER.into()),
        ("mysql-password", PASSWORD.into()),
        ("mysql-database", database.into()),
    ])
}

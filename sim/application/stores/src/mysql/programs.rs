//! The installed programs of MySQL or MariaDB, and their options.

use std::path::{Path, PathBuf};
use std::process::Command;

use nix::unistd::geteuid;
use seedlog_supervisor::find_program;

use crate::error::{StoreError, StoreErrorKind};

/// The account of every proxied connection.
pub const APPLICATION_USER: &str = "seedlog";
pub const SOCKET: &str = "sock";
const INSTALL_HINT: &str = "install MySQL 8 or later or MariaDB, as with `apt install \
    mariadb-server-core mariadb-client-core`, `brew install mysql` or `conda install -c \
    conda-forge mysql-server`, or set SEEDLOG_MYSQL_BIN to the directory of mysqld or mariadbd";
const DATABASE_PRIVILEGES: &str = "INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX, REFERENCES,
    CREATE TEMPORARY TABLES, LOCK TABLES, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE,
    EXECUTE, EVENT, TRIGGER";
const MARIADB_INSTALLERS: [&str; 2] = ["bin/mariadb-install-db", "scripts/mariadb-install-db"];

/// Most options make the start cheap and the threads few. A server ignores a `loose` option that
/// it does not know.
const OPTIONS: &[&str] = &[
    "--skip-networking",
    "--skip-log-bin",
    "--pid-file=pid",
    "--max-connections=1000",
    "--max-allowed-packet=64M",
    "--local-infile=ON",
    "--character-set-server=utf8mb4",
    "--performance-schema=OFF",
    "--key-buffer-size=64K",
    "--thread-cache-size=0",
    "--innodb-buffer-pool-size=16M",
    "--innodb-log-buffer-size=2M",
    "--innodb-flush-log-at-trx-commit=0",
    "--loose-innodb-use-native-aio=OFF",
    "--loose-innodb-flush-method=nosync",
    "--loose-innodb-doublewrite=OFF",
    "--loose-innodb-buffer-pool-load-at-startup=OFF",
    "--loose-innodb-buffer-pool-dump-at-shutdown=OFF",
    "--loose-innodb-stats-persistent=OFF",
    "--loose-innodb-read-io-threads=1",
    "--loose-innodb-write-io-threads=1",
    "--loose-innodb-purge-threads=1",
];
const MYSQL_OPTIONS: &[&str] = &[
    "--secure-file-priv=NULL",
    "--partial-revokes=ON",
    "--loose-mysqlx=OFF",
    "--loose-auto-generate-certs=OFF",
    "--loose-sha256-password-auto-generate-rsa-keys=OFF",
    "--loose-caching-sha2-password-auto-generate-rsa-keys=OFF",
    "--loose-innodb-redo-log-capacity=32M",
    "--loose-innodb-log-writer-threads=OFF",
    "--loose-innodb-log-spin-cpu-pct-hwm=0",
    "--loose-innodb-rollback-segments=1",
    "--loose-innodb-validate-tablespace-paths=OFF",
];
const MARIADB_OPTIONS: &[&str] = &[
    "--secure-file-priv=.",
    "--skip-ssl",
    "--innodb-log-file-size=32M",
    "--loose-aria-pagecache-buffer-size=2M",
    "--loose-debug-no-sync",
];

pub struct Programs {
    server: PathBuf,
    /// MariaDB's script that creates a data directory. MySQL's server does that itself.
    mariadb_installer: Option<PathBuf>,
}

impl Programs {
    pub fn find() -> Result<Programs, StoreError> {
        let server = find_program("SEEDLOG_MYSQL_BIN", &["mysqld", "mariadbd"])
            .ok_or_else(|| not_installed("cannot find mysqld or mariadbd".into()))?;
        let version = Command::new(&server).args(["--no-defaults", "--version"]).output();
        let version = version.map_err(|error| {
            not_installed(format!("cannot run {}", server.display())).with_source(error)
        })?;
        if !String::from_utf8_lossy(&version.stdout).contains("MariaDB") {
            return Ok(Programs { server, mariadb_installer: None });
        }
        let server = server.canonicalize().unwrap_or(server);
        let base = base_directory(&server);
        let mut candidates = MARIADB_INSTALLERS.iter().map(|script| base.join(script));
        let installer = candidates.find(|script| script.is_file()).ok_or_else(|| {
            not_installed(format!("cannot find mariadb-install-db in {}", base.display()))
        })?;
        // The installer needs this program, which Debian has in the package of the client.
        if !base.join("bin/my_print_defaults").is_file() {
            return Err(not_installed("cannot find MariaDB's my_print_defaults".into()));
        }
        Ok(Programs { server, mariadb_installer: Some(installer) })
    }

    /// Returns the command that fills an empty data directory.
    pub fn initializer(&self, data: &Path) -> Command {
        let Some(installer) = &self.mariadb_installer else {
            let mut command = self.server(data);
            command.arg("--initialize-insecure");
            return command;
        };
        let mut command = self.command(installer, data);
        command.arg(format!("--basedir={}", base_directory(installer).display()));
        command.args(["--auth-root-authentication-method=normal", "--skip-test-db", "--force"]);
        command
    }

    pub fn server(&self, data: &Path) -> Command {
        let mut command = self.command(&self.server, data);
        command.arg(format!("--socket={}", data.join(SOCKET).display()));
        command.args(geteuid().is_root().then_some("--user=root"));
        command
    }

    fn command(&self, program: &Path, data: &Path) -> Command {
        let mut command = Command::new(program);
        command.arg("--no-defaults").current_dir(data).env_remove("NOTIFY_SOCKET");
        command.args(["datadir", "tmpdir"].map(|name| format!("--{name}={}", data.display())));
        command.args(OPTIONS);
        command.args(if self.mariadb_installer.is_some() {
            MARIADB_OPTIONS
        } else {
            MYSQL_OPTIONS
        });
        command
    }

    /// Returns the SQL that creates the application's account. The proxy checks no password, so
    /// this account cannot use files, plugins, replication, accounts or global settings.
    pub fn account_sql(&self) -> String {
        let account = format!("{APPLICATION_USER}@localhost");
        let grants = if self.mariadb_installer.is_some() {
            // The more specific grant takes precedence.
            format!("GRANT ALL ON `%`.* TO {account}; GRANT SELECT ON mysql.* TO {account}")
        } else {
            format!(
                "GRANT SELECT, SESSION_VARIABLES_ADMIN, XA_RECOVER_ADMIN, {DATABASE_PRIVILEGES}
                ON *.* TO {account}; REVOKE {DATABASE_PRIVILEGES} ON mysql.* FROM {account}"
            )
        };
        format!("CREATE USER {account}; GRANT PROCESS ON *.* TO {account}; {grants}")
    }
}

fn base_directory(program: &Path) -> &Path {
    program.ancestors().nth(2).unwrap_or(program)
}

fn not_installed(message: String) -> StoreError {
    StoreError::new(StoreErrorKind::NotInstalled, message).with_hint(INSTALL_HINT)
}

//! Adds the options of a file to those of the command line.

use std::mem::take;

use super::format::absolute;
use super::{SearchOptions, StoreOption};

/// How a value of the command line is combined with that of a file.
trait Merge {
    fn merge(&mut self, file: Self);
}

impl Merge for bool {
    fn merge(&mut self, file: bool) {
        *self |= file;
    }
}

impl<T> Merge for Option<T> {
    fn merge(&mut self, file: Self) {
        *self = self.take().or(file);
    }
}

impl<T> Merge for Vec<T> {
    fn merge(&mut self, file: Self) {
        self.splice(..0, file);
    }
}

/// Merges the fields before `except` by their types. It does not compile if a field is not named.
macro_rules! merge_fields {
    ($options:ident, $file:ident: $($field:ident),*; except $($other:ident),*) => {
        let SearchOptions { $($field,)* $($other,)* } = $file;
        $($options.$field.merge($field);)*
    };
}

impl SearchOptions {
    /// Adds the options of a file before those of the command line, whose classes replace the
    /// file's.
    pub(super) fn add(&mut self, file: SearchOptions) {
        for path in
            self.password_file.iter_mut().chain(&mut self.env_file).chain(&mut self.writable)
        {
            *path = absolute(path.as_ref()).display().to_string();
        }
        self.container.make_paths_absolute();
        let has_setup = self.setup.is_some();
        merge_fields!(self, file:
            accept, allow_duplicates, allow_filtered, allow_repeated_inputs, clock, diverted,
            env_file, exact, filtered, identical_outputs, ignore_call, ignore_error, ignore_file,
            ignore_process, ignore_topic,
            invariant, isolate, keep_going, liveness, no_isolation, one_of,
            output_file, plain_start, reruns, s3, schedule_seed, scram_password, setup,
            setup_timeout, skip, start_time, step, trial, upgrade, writable;
            except container, containers, faults, hosts, http_failure, mongodb, mysql,
            password_file, redis, setup_jobs
        );
        self.container = take(&mut self.container).over(container);
        self.containers = containers;
        if !has_setup {
            self.setup_jobs = setup_jobs;
        }
        if self.faults.is_empty() {
            self.faults = faults;
        }
        // In these lists, the first match applies.
        self.hosts.extend(hosts);
        self.http_failure.extend(http_failure);
        self.password_file.extend(password_file);
        self.mysql = StoreOption::over(self.mysql.take(), mysql);
        self.mongodb = StoreOption::over(self.mongodb.take(), mongodb);
        self.redis = StoreOption::over(self.redis.take(), redis);
    }
}

//! Measures the load of the CPUs that this process may use.

use crate::report::number;

/// The position of the idle time among the times of a CPU in `/proc/stat`.
const IDLE_COLUMN: usize = 3;
/// The later columns repeat parts of the earlier ones.
const TIME_COLUMNS: usize = 8;
const MICROS_PER_TICK: u64 = 10_000;

/// Returns the cores that the affinity of this process and the quota of its container allow.
pub fn usable_cores() -> usize {
    std::thread::available_parallelism().map_or(2, usize::from)
}

/// Returns the CPU time of the control group of this process, in clock ticks.
fn time_of_control_group() -> Option<u64> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    let group = groups.lines().find_map(|line| line.strip_prefix("0::"))?;
    let usage = std::fs::read_to_string(format!("/sys/fs/cgroup{group}/cpu.stat")).ok()?;
    let micros = usage.lines().find_map(|line| line.strip_prefix("usage_usec "))?;
    Some(micros.parse::<u64>().ok()? / MICROS_PER_TICK)
}

/// Sums over some CPUs, in clock ticks.
#[derive(Clone, Copy, Default)]
pub struct CpuTimes {
    cpus: u64,
    busy: u64,
    total: u64,
    /// The time that counts against the quota of a container, if it is known.
    own: Option<u64>,
}

impl CpuTimes {
    /// Returns `None` except on Linux.
    pub fn now() -> Option<CpuTimes> {
        let text = std::fs::read_to_string("/proc/stat").ok()?;
        #[cfg(target_os = "linux")]
        let is_allowed = {
            let allowed = nix::sched::sched_getaffinity(nix::unistd::Pid::from_raw(0)).ok()?;
            move |cpu| allowed.is_set(cpu) == Ok(true)
        };
        #[cfg(not(target_os = "linux"))]
        let is_allowed = |_| true;
        Some(CpuTimes { own: time_of_control_group(), ..CpuTimes::parse(&text, &is_allowed) })
    }

    fn parse(text: &str, is_allowed: &dyn Fn(usize) -> bool) -> CpuTimes {
        let mut sum = CpuTimes::default();
        for line in text.lines() {
            let mut words = line.split_whitespace();
            let cpu = words.next().and_then(|name| name.strip_prefix("cpu")?.parse().ok());
            if cpu.is_some_and(is_allowed) {
                let times: Vec<u64> = words.flat_map(str::parse).take(TIME_COLUMNS).collect();
                let total: u64 = times.iter().sum();
                sum.cpus += 1;
                sum.total += total;
                sum.busy += total - times.get(IDLE_COLUMN).unwrap_or(&0);
            }
        }
        sum
    }

    /// Returns whether less than three quarters of the CPUs were busy, and this process has used
    /// less than that part of its `cores`. With a quota, those are fewer than the CPUs.
    pub fn has_spare_time_since(self, earlier: CpuTimes, cores: usize) -> bool {
        let busy = self.busy.saturating_sub(earlier.busy);
        let total = self.total.saturating_sub(earlier.total);
        let own = self.own.zip(earlier.own).map(|(now, earlier)| now.saturating_sub(earlier));
        // The control group may also have processes on other CPUs.
        let own = own.map_or(busy, |own| own.min(busy));
        let has_idle_cpus = 4 * busy < 3 * total;
        let is_below_quota = 4 * own * self.cpus < 3 * total * number(cores);
        has_idle_cpus && is_below_quota
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of four CPUs was busy, and the others were idle.
    const TIMES: &str = "cpu  80 0 20 300 0 0 0 0 0 0\ncpu0 80 0 20 0 0 0 0 0 0 0\n\
        cpu1 0 0 0 100 0 0 0 0 0 0\ncpu2 0 0 0 100 0 0 0 0 0 0\n\
        cpu3 0 0 0 100 0 0 0 0 0 0\nctxt 7\n";

    #[test]
    fn idle_cpus_count_only_within_the_affinity_and_the_quota() {
        let has_spare_time = |cpus: &[usize], cores, own| {
            let earlier = CpuTimes { own: Some(0), ..CpuTimes::default() };
            let now = CpuTimes { own, ..CpuTimes::parse(TIMES, &|cpu| cpus.contains(&cpu)) };
            now.has_spare_time_since(earlier, cores)
        };
        assert!(has_spare_time(&[0, 1, 2, 3], 4, None));
        assert!(!has_spare_time(&[0], 1, Some(0)));
        assert!(has_spare_time(&[1], 1, Some(100)));
        assert!(!has_spare_time(&[0, 1, 2, 3], 1, Some(100)));
        assert!(has_spare_time(&[0, 1, 2, 3], 1, Some(10)));
    }
}

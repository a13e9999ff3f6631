#!/usr/bin/env python3
"""Measures the CPU time of `sim test`, for seedlog, the stores and the application.

    benchmarks/search.py plan --shard 1/4 --other OTHER/sim python postgres
    benchmarks/search.py finding --other OTHER/sim

`essential` and `plan` test the fixed version of an example, and `finding` its buggy version.
`default` searches the fixed version with the default budget. `replay` finds the bug, and measures
only its second replay against the fixed version. `essential` leaves out the random chains.

The builds take turns. The total is exact. The shares of the `sim` processes and of the stores are
sampled from /proc, and the application has the rest.
Needs Linux and scripts/install-test-tools, and for Spring also
`scripts/test-examples --prepare spring-avro spring-jpa`.

A build without `--budget full` is interrupted when its progress shows that the last fault has
begun, so its figures are a little too low.
"""

import argparse
import ctypes
import json
import os
import pty
import re
import select
import signal
import statistics
import subprocess
import sys
import tempfile
import termios
import time
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
TOOLS = ROOT / "target/test-tools"
STORES = ("postgres", "initdb", "redis-server", "mysqld", "mongod")
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
PR_SET_CHILD_SUBREAPER = 36
SAMPLE_SECONDS = 0.1
JAVA = "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto"


@dataclass(frozen=True)
class Service:
    example: str
    fixed_command: str


SERVICES = {
    "python": Service("commit-before-flush", "python3 fixed.py"),
    "node": Service("ignored-errors", "node fixed.js"),
    "postgres": Service("inbox", "python3 fixed.py"),
    "spring": Service(
        "spring-avro", f"{JAVA} -jar target/billing.jar --spring.profiles.active=fixed"
    ),
    "jpa": Service("spring-jpa", "java -jar target/payments.jar --spring.profiles.active=fixed"),
}


@dataclass(frozen=True)
class Process:
    name: str
    parent: int
    seconds: float
    seconds_of_children: float


@dataclass(frozen=True)
class Result:
    seedlog: float
    stores: float
    total: float
    wall: float
    outcome: str


def read_process(pid: int) -> Process | None:
    try:
        text = Path(f"/proc/{pid}/stat").read_text(errors="replace")
    except OSError:
        return None
    head, _, tail = text.rpartition(")")
    fields = tail.split()
    seconds = [int(ticks) / TICKS_PER_SECOND for ticks in fields[11:15]]
    return Process(head.partition("(")[2], int(fields[1]), sum(seconds[:2]), sum(seconds[2:]))


def children(pid: int) -> list[int]:
    try:
        lists = [path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/children")]
    except OSError:
        return []
    return [int(child) for text in lists for child in text.split()]


def seconds_of_tree(pid: int) -> float:
    process = read_process(pid)
    own = process.seconds + process.seconds_of_children if process else 0
    return own + sum(map(seconds_of_tree, children(pid)))


def sample_stores(pid: int, seconds: dict[int, float]) -> None:
    """Updates the CPU time of each server below a process."""
    for child in children(pid):
        process = read_process(child)
        if process and process.name in STORES:
            seconds[child] = max(seconds[child], seconds_of_tree(child))
        else:
            sample_stores(child, seconds)


def sample_forks(pid: int, seconds: dict[int, float]) -> None:
    """Updates the CPU time of a process, and of its descendants with the same name."""
    if process := read_process(pid):
        seconds[pid] = process.seconds
        for child in children(pid):
            if (fork := read_process(child)) and fork.name == process.name:
                sample_forks(child, seconds)


def started_faults(progress: str, phase: str) -> int | None:
    """Returns the faults that a build without `--budget full` has begun, once a phase is over."""
    essential = re.search(r"of which (\d+) \w+ essential", progress)
    counts = re.findall(r"(\d+) of (\d+) planned", progress)
    if not essential or not counts:
        return None
    started, planned = map(int, counts[-1])
    end = int(essential[1]) + 1 if phase == "essential" else planned
    return started if started >= end else None


def reap_all() -> float:
    """Returns the CPU time of all descendants. This process adopts those that lose their parent."""
    total = 0.0
    while True:
        try:
            _, _, usage = os.wait3(0)
        except ChildProcessError:
            return total
        total += usage.ru_utime + usage.ru_stime


def describe(output: str) -> str:
    report = json.loads(output or "{}")
    detail = report.get("cause") or f"{report.get('covered', 0)} faults"
    return f"{report.get('verdict', 'failed')}, {detail}"


def run(command: list[str], watched_phase: str | None) -> Result:
    terminal, stderr = pty.openpty()
    termios.tcsetwinsize(stderr, (24, 200))
    stores: dict[int, float] = defaultdict(float)
    forks: dict[int, float] = {}
    progress = ""
    faults = None
    started = time.monotonic()
    with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile("w+") as output:
        sim = subprocess.Popen(
            command, cwd=directory, stdin=subprocess.DEVNULL, stdout=output, stderr=stderr
        )
        # The process stays a zombie, so that its own CPU time can be read.
        while not os.waitid(os.P_PID, sim.pid, os.WEXITED | os.WNOWAIT | os.WNOHANG):
            time.sleep(SAMPLE_SECONDS)
            sample_stores(sim.pid, stores)
            sample_forks(sim.pid, forks)
            while select.select([terminal], [], [], 0)[0]:
                progress += os.read(terminal, 1 << 16).decode(errors="replace")
            plan = re.search(r"planned: .* essential", progress)
            progress = (plan[0] if plan else "") + "\n" + progress[-2_000:]
            if watched_phase and not faults and (faults := started_faults(progress, watched_phase)):
                sim.send_signal(signal.SIGINT)
        wall = time.monotonic() - started
        sample_forks(sim.pid, forks)
        total = reap_all()
        output.seek(0)
        outcome = f"stopped, {faults} faults" if faults else describe(output.read())
    os.close(terminal)
    os.close(stderr)
    return Result(sum(forks.values()), sum(stores.values()), total, wall, outcome)


def measure_replay(search: list[str], service: Service) -> Result:
    with tempfile.TemporaryDirectory() as directory:
        found = subprocess.run(search, cwd=directory, capture_output=True, check=False)
        file = Path(directory) / json.loads(found.stdout)["replay"]
        # The processes that the search has left to this one must not count.
        reap_all()
        # A command after `--` would not run in the directory of the example.
        line = f"command = {json.dumps(service.fixed_command)}"
        # A replay file has a command only if it does not name its test file.
        text = re.sub(r"(?ms)^command = \[.*?\]$", "", file.read_text(), count=1)
        file.write_text(text.replace("[test]\n", f"[test]\n{line}\n", 1))
        replay = [*search[:-1], "--replay", str(file)]
        # The first one fills the caches.
        run(replay, None)
        return run(replay, None)


def measure(sim: str, name: str, phase: str, shard: str, jobs: list[str]) -> Result:
    service = SERVICES.get(name, Service(name, ""))
    command = [sim, "test", "--json", *jobs, str(ROOT / "examples" / service.example / "test.toml")]
    usage = subprocess.run([sim, "test", "--help"], capture_output=True, text=True, check=True)
    if "--fail-fast" in usage.stdout:
        command.insert(2, "--fail-fast")
    if phase == "finding":
        return run(command, None)
    if phase == "replay":
        return measure_replay(command, service)
    if phase == "default":
        return run([*command, "--", service.fixed_command], None)
    has_budget = "`full`" in usage.stdout
    budget = {"essential": "essential", "plan": "full"}[phase] if has_budget else "10h"
    if phase == "essential" and has_budget:
        command += ["--skip", "chains"]
    command += ["--shard", shard, "--budget", budget, "--", service.fixed_command]
    return run(command, None if has_budget else phase)


def print_row(name: str, build: str, results: list[Result]) -> float:
    """Prints the run with the median CPU time, and returns that time."""
    result = sorted(results, key=lambda result: result.total)[(len(results) - 1) // 2]
    application = result.total - result.seedlog - result.stores
    seconds = [result.total, result.seedlog, result.stores, application, result.wall]
    cells = [name, build, result.outcome, *(f"{value:.1f}" for value in seconds)]
    print("| " + " | ".join(cells) + " |", flush=True)
    return result.total


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("phase", choices=["essential", "plan", "default", "finding", "replay"])
    parser.add_argument("names", nargs="*", help=f"{', '.join(SERVICES)}, or any buggy example")
    parser.add_argument("--sim", default=str(ROOT / "target/release/sim"), help="this build")
    parser.add_argument("--other", help="the build to compare it with")
    parser.add_argument("--shard", default="1/1", help="the part of the plan")
    parser.add_argument("--jobs", help="the trials at a time")
    parser.add_argument("--runs", type=int, default=1)
    args = parser.parse_intermixed_args()
    if args.phase != "finding" and not set(args.names) <= set(SERVICES):
        parser.error(f"choose from {', '.join(SERVICES)}")
    if ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        sys.exit("this benchmark needs Linux")
    os.environ["PATH"] = f"{TOOLS}/venv/bin:{os.environ['PATH']}"
    os.environ["NODE_PATH"] = f"{TOOLS}/node_modules"
    os.environ["CLASSPATH"] = f".:{TOOLS}/jars/*:{TOOLS}/jdbc/*"
    os.environ["TERM"] = "xterm"
    builds = {"other": args.other, "this": args.sim} if args.other else {"this": args.sim}
    print("| Service | Build | Result | CPU s | seedlog | Stores | Application | Wall s |")
    print("|---|---|---|--:|--:|--:|--:|--:|")
    ratios = {}
    jobs = ["--jobs", args.jobs] if args.jobs else []
    for name in args.names or SERVICES:
        results = defaultdict(list)
        for _ in range(args.runs):
            for build, sim in builds.items():
                result = measure(os.path.abspath(sim), name, args.phase, args.shard, jobs)
                results[build].append(result)
        totals = {build: print_row(name, build, results[build]) for build in builds}
        if args.other:
            ratios[name] = totals["this"] / totals["other"]
    if ratios:
        each = ", ".join(f"{name} {ratio:.2f}" for name, ratio in ratios.items())
        print(f"\nthis / other: {each}; median {statistics.median(ratios.values()):.2f}")


if __name__ == "__main__":
    main()

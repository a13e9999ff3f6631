"""Runs an Apache Kafka release on loopback: one controller and its brokers, behind the proxy."""
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import time

from proxy import Proxy

HERE = pathlib.Path(__file__).resolve().parent
# The log4j configuration. The logs are for inspecting a run that was kept with --keep.
LOGGING = """<Configuration status="ERROR"><Appenders><Console name="c">
<PatternLayout pattern="%d{HH:mm:ss.SSS} %p %m (%c)%n"/></Console></Appenders>
<Loggers><Root level="LEVEL"><AppenderRef ref="c"/></Root></Loggers></Configuration>"""
COMMON = """
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,REPLICATION:PLAINTEXT,CLIENT:PLAINTEXT
inter.broker.listener.name=REPLICATION
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
log.cleaner.dedupe.buffer.size=4000000
"""


class SetupError(Exception):
    """The cluster could not be set up or controlled, so the run has no result."""


class Kafka:
    def __init__(self, directory, version, port):
        self.port, self.processes, self.proxy = port, {}, None
        self.jars = directory / f"kafka-{version}"
        self.run = directory / f"run-{os.getpid()}"
        self.version = version

    def prepare(self):
        """Downloads the jars unless they are cached, and compiles the programs."""
        if not (self.jars / "done").exists():
            print(f"fetching Apache Kafka {self.version} with Maven", flush=True)
            fetch = ["mvn", "-q", "-B", "-f", f"{HERE}/pom.xml", f"-Dkafka.version={self.version}"]
            fetch += ["dependency:copy-dependencies", f"-DoutputDirectory={self.jars}"]
            if subprocess.run(fetch, check=False).returncode != 0:
                raise SetupError("Maven could not download Apache Kafka")
            (self.jars / "done").touch()
        self.run.mkdir(parents=True)
        for level in ["INFO", "ERROR"]:
            (self.run / f"{level}.xml").write_text(LOGGING.replace("LEVEL", level))
        sources = [str(source) for source in HERE.glob("*.java")]
        compiler = ["javac", "-d", self.run, "-cp", f"{self.jars}/*", *sources]
        if subprocess.run(compiler, check=False).returncode != 0:
            raise SetupError("the Java programs failed to compile")

    def java(self, level, megabytes, *args):
        options = [f"-Xmx{megabytes}m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
        options += ["-XX:-UsePerfData", f"-Dlog4j2.configurationFile={self.run}/{level}.xml"]
        return ["java", *options, "-cp", f"{self.run}:{self.jars}/*", *map(str, args)]

    def start(self, brokers, settings):
        """Starts the cluster. Node 0 is the controller.

        Each node has a block of ten ports. It listens on the first one or two, and the matching
        proxy ports are five higher.
        """
        ports = {}
        for node in range(brokers + 1):
            first = self.port + 10 * node
            for listener in range(2 if node else 1):
                ports[first + 5 + listener] = (str(node), first + listener)
                self.check_free(first + listener)
        try:
            self.proxy = Proxy(ports)
        except OSError as error:
            raise SetupError(f"{error}: choose other ports with --port") from error
        formats = [self.format(node, settings) for node in range(brokers + 1)]
        if any(process.wait() != 0 for process in formats):
            raise SetupError("could not format the log directories")
        for node in range(brokers + 1):
            self.boot(node)
        for node in range(brokers + 1):
            self.up(node)

    def check_free(self, port):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                raise SetupError(f"port {port} is in use: choose other ports with --port")

    def format(self, node, settings):
        first, at = self.port + 10 * node, "127.0.0.1:"
        listeners = ["REPLICATION", "CLIENT"] if node else ["CONTROLLER"]
        own = [f"{name}://{at}{first + index}" for index, name in enumerate(listeners)]
        advertised = [f"{name}://{at}{first + 5 + index}" for index, name in enumerate(listeners)]
        lines = [
            f"node.id={node}",
            f"process.roles={'broker' if node else 'controller'}",
            f"controller.quorum.voters=0@{at}{self.port + 5}",
            f"listeners={','.join(own)}",
            f"advertised.listeners={','.join(advertised)}",
            f"log.dirs={self.run / str(node)}",
        ]
        file = self.run / f"{node}.properties"
        common = COMMON if node else COMMON.replace("inter.broker", "#")
        file.write_text("\n".join(lines) + common + settings)
        command = ["kafka.tools.StorageTool", "format", "-t", "Zm91bmQtYnktc2VlZGxvZw", "-c", file]
        with open(self.run / f"{node}.log", "ab") as log:
            return self.spawn(f"format {node}", self.java("ERROR", 100, *command), stdout=log)

    def spawn(self, name, command, **pipes):
        # In a new session, Ctrl-C reaches only this process, which then stops the children.
        process = subprocess.Popen(command, start_new_session=True, cwd=self.run, **pipes)
        self.processes[name] = process
        return process

    def boot(self, node):
        with open(self.run / f"{node}.log", "ab") as log:
            command = self.java("INFO", 300, "kafka.Kafka", self.run / f"{node}.properties")
            self.spawn(str(node), command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def up(self, node):
        until = time.monotonic() + 120
        while time.monotonic() < until and self.processes[str(node)].poll() is None:
            with socket.socket() as probe:
                port = self.port + 10 * node + (1 if node else 0)
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    return
            time.sleep(0.1)
        log = (self.run / f"{node}.log").read_text(errors="replace").splitlines()
        raise SetupError("\n".join([f"node {node} did not start:", *log[-5:]]))

    def kill(self, name):
        process = self.processes[name]
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def execute(self, words):
        """Executes a command from a Java program: cut|hold|free NODE CLIENT, kill|start NODE."""
        match words:
            case ["cut" | "hold" | "free" as word, node, *prefix]:
                getattr(self.proxy, word)(node, "".join(prefix))
            case ["kill", node]:
                self.kill(node)
            case ["start", node]:
                self.boot(int(node))
                self.up(int(node))
            case _:
                raise SetupError(f"unknown command: {words}")

    def close(self, keep):
        for name in self.processes:
            self.kill(name)
        if not keep:
            shutil.rmtree(self.run, ignore_errors=True)
